"""Languages for tests, generated from the English texts."""

import json
import re
from string import ascii_letters

from node.web.locales import plural_counts
from node.web.translations import originals

ARABIC_LETTERS = str.maketrans(ascii_letters, 2 * "ابصدةفغهيجكلمنوطقرستعثضخىز")


def generated(tag, change):
    """Return all texts, each changed by a function, with the plural forms of a language."""

    def translate(text):
        if isinstance(text, str):
            return text and change(text)
        return dict.fromkeys(plural_counts(tag), change(text["other"]))

    return {key: translate(text) for key, text in originals().items()}


def in_arabic_letters(text):
    return re.sub(r"(\{\w+\})|[A-Za-z]+", lambda match: match[1] or match[0].translate(ARABIC_LETTERS), text)


def write_languages(folder, **languages):
    """Write a file for each language, and return the setting that names their folder."""
    folder.mkdir(exist_ok=True)
    for name, texts in languages.items():
        (folder / f"{name}.json").write_text(json.dumps(texts))
    return f"web.languages_folder={folder}"
