"""Installs the routes and pages of the library, and the index of earlier photos."""

from node.features.installation import App
from node.features.library.index_commands import LIBRARIES_FILL, FillLibraries


def install(app: App) -> None:
    app.fill(LIBRARIES_FILL, FillLibraries())
