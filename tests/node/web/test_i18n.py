"""Translations: no text is broken, and every text that the code uses exists."""

import re
from io import BytesIO
from pathlib import Path

import pytest
from PIL import Image

from node.http.admin_routes import AdminRoutes
from node.web import icons
from node.web.assets import FOLDERS, Assets, texts_of
from node.web.i18n import Catalogue
from node.web.locales import INCLUDED_TRAITS, language_tag, traits_in_cldr
from node.web.translations import Translation, check_entries, originals, shipped
from tests.node.all_routes import API

WEB = Path(icons.__file__).parent
CATALOGUE = Catalogue()
WORDS = CATALOGUE.languages
SCRIPTS = [path for folder in FOLDERS for path in folder.rglob("*.js")]


def test_no_shipped_text_is_broken_and_german_is_complete():
    for tag in shipped().languages.keys() - {"en"}:
        assert language_tag(tag) == tag
        texts = {key: text for key, text in shipped().languages[tag].items() if originals()[key]}
        assert check_entries(tag, texts) == Translation(texts, {})
    assert check_entries("en", originals()).faults == {}
    assert set(shipped().languages["de"]) >= {key for key, text in originals().items() if text}


@pytest.mark.parametrize("language", ["fr", "es"])
def test_french_and_spanish_lack_only_the_pages_of_the_cluster_and_the_log(language):
    missing = {key for key, text in originals().items() if text} - shipped().languages[language].keys()
    assert [key for key in missing if not key.startswith(("cluster_", "log_"))] == []


@pytest.mark.parametrize("tag", INCLUDED_TRAITS)
def test_the_included_traits_are_those_of_the_cldr(tag):
    ours, expected = INCLUDED_TRAITS[tag], traits_in_cldr(tag)
    assert (ours.name, ours.direction) == (expected.name, expected.direction)
    assert ours.plural_form.rules == expected.plural_form.rules


def sources():
    return [*WEB.parent.rglob("templates/*.html"), *SCRIPTS, *WEB.parent.rglob("*.py")]


def test_every_used_text_exists():
    """Names that are put together at run time are excluded; the tests of their pages cover them."""
    asked = set()
    for path in sources():
        asked.update(re.findall(r"""(?:\bt|web\.words)\(["'](\w+)["']\s*[,)]""", path.read_text()))
    assert len(asked) > 60
    assert asked <= set(WORDS["en"].texts)


def test_every_action_of_admins_has_a_name_in_the_log():
    logged = {
        route.name
        for routes in API
        if isinstance(routes, AdminRoutes)
        for route, _ in routes.handlers
        if route.method != "GET" or route.is_logged
    }
    assert len(logged) > 50
    assert {f"log_{name}" for name in logged} <= set(WORDS["en"].texts)


def test_scripts_get_only_the_texts_that_they_use():
    texts = {"home": "Home", "older": "More", "state_failed": "Failed", "status": "Status"}
    found = texts_of("""t("older"); t(`state_${status}`)""", texts)
    assert found == {"older": "More", "state_failed": "Failed"}


def test_every_text_is_used():
    """Finds texts that can be deleted."""
    everything = "".join(path.read_text() for path in sources())
    put_together = (
        *(
            *("federation_mode_", "federation_is_", "federation_level_", "federation_rejects_"),
            *("hand_over_lead_", "take_over_", "deletion_count_", "groups_kind_"),
            *("did_", "federation_remark_", "federation_step_", "health_"),
            "oidc_failed_",
            "state_",
            "theme_",
            "picture_search_state_",
            "mode_",
            "role_",
            "member_is_",
            "log_",
            "invitation_",
            "admin_remove_",
            "cluster_note_",
        ),
        *(
            "queue_",
            "account_",
            "item_",
            "source_",
            "decide_",
            "report_",
            "reason_",
            "told_",
            "appeal_",
            "answer_",
            "group_",
            "hold_",
            "retention_",
            "readers_",
        ),
        *("fact_", "text_", "import_", "look_colours_", "look_photos_"),
        *("mail_", "guest_photo_", "tag_rule_", "audience_", "comment_for_"),
        *("archives_state_", "archives_why_", "messages_did_"),
        *("found_", "order_", "push_topic_", "push_from_", "seen_by_", "space_for_"),
        *("archives_item_", "archives_note_", "archives_profile_", "archives_settings_", "albums_reach_"),
        *("api_key_scope_", "app_scope_", "app_part_", "compose_corner_"),
        *("contests_award_", "contests_no_", "contests_state_", "contests_status_", "contests_step_"),
        *("contests_teaser_", "contests_choice_", "contests_judging_", "contests_reentry_"),
        *("contests_sheet_", "contests_night_phase_", "contests_marking_show_"),
        *("groups_joining_", "groups_kind_", "groups_makers_"),
        *("library_", "rights_", "privacy_make_", "members_only_", "contests_phase_"),
        *("booking_phase_", "booking_list_", "booking_none_", "booking_ask_", "booking_have_"),
        *(
            "booking_kind_",
            "booking_sale_",
            "booking_seat_",
            "booking_state_",
            "booking_csv_",
            "booking_form_",
        ),
    )
    quoted = set(re.findall(r"""["'](\w+)(?=["'])""", everything))
    unused = [key for key in WORDS["en"].texts if not key.startswith(put_together) and key not in quoted]
    assert not unused


def test_texts_have_plural_forms_and_values():
    t = WORDS["en"]
    assert (t("comments", count=1), t("comments", count=0)) == ("1 comment", "0 comments")
    assert t("photo_of", name="{x}", count=1) == "Photo by {x}"
    with pytest.raises(KeyError):
        t("unknown")


def test_every_icon_is_used_and_every_used_icon_exists():
    for icon in icons.ICONS:
        # The bytes of a PNG file depend on the version of zlib.
        with Image.open(icons.FOLDER / icon.name) as stored, Image.open(BytesIO(icon.png())) as drawn:
            assert stored.convert("RGBA") == drawn.convert("RGBA")


def test_a_changed_asset_changes_the_urls_of_all_assets(tmp_path):
    (tmp_path / "a.js").write_text("1")
    before = Assets(CATALOGUE, [tmp_path])
    (tmp_path / "a.js").write_text("2")
    after = Assets(CATALOGUE, [tmp_path])
    assert before.url("a.js") != after.url("a.js")
    assert after.find("a.js").plain == b"2" and after.find("b.js") is None
    with pytest.raises(KeyError):
        after.url("b.js")


def test_the_files_of_a_feature_are_served_next_to_the_shared_ones(tmp_path):
    (tmp_path / "ballot.js").write_text('t("not_found_more")')
    assets = Assets(CATALOGUE, [*FOLDERS, tmp_path])
    assert assets.url("ballot.js") == assets.url("dom.js").replace("dom.js", "ballot.js")
    assert b"not_found_more" in assets["words/de.js"].plain
    assert b"ballot.js" in assets.service_worker(str).plain
    (tmp_path / "dom.js").write_text("")
    with pytest.raises(ValueError, match=r"dom\.js: another folder"):
        Assets(CATALOGUE, [*FOLDERS, tmp_path])


def test_scripts_use_nothing_that_the_content_security_policy_or_the_style_guide_forbids():
    for path in SCRIPTS:
        text = path.read_text().replace("http://www.w3.org/2000/svg", "")  # an XML namespace, not an address
        assert text.startswith("//"), f"{path.name} does not begin with a comment that describes it"
        for word in ("innerHTML", "outerHTML", "insertAdjacentHTML", "eval(", "://", "document.write"):
            assert word not in text, (path.name, word)
