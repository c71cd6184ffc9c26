"""What archives contain of the rows of this feature."""

from node.features.albums.upload_rows import FOLDER_FILES, FOLDERS
from node.social.sections import exclude

exclude("hashes of the folders and files that were imported", FOLDERS, FOLDER_FILES)
