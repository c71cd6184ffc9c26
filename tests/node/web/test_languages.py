"""An operator's languages: partial, broken and hostile ones, in pages, scripts, mail and push."""

import re

import pytest

from node.features.booking.guest_list import usual_form
from node.features.booking.seat_plans import plan_piece
from node.features.booking.views import BLOCKED, SeatRow
from node.features.notifications.reads import OF_OTHERS
from node.web.i18n import Catalogue
from node.web.translations import originals
from tests.node.features.notifications.test_sending import service, soon, wait_for  # noqa: F401
from tests.node.features.sign_in.test_second_factors_api import PATH
from tests.node.mail_server import link_of, mail_server
from tests.node.node_fixture import running
from tests.node.web.languages import generated, write_languages
from tests.node.web.visitors import Elements, Visitor

MARKUP = "\"'><blink>"


@pytest.fixture
def catalogue(tmp_path):
    def load(**languages):
        write_languages(tmp_path, **languages)
        return Catalogue(str(tmp_path))

    return load


@pytest.mark.parametrize(
    "text",
    [
        *("{nome} curtiu", "curtiu", "{name} {", "{{name}}", "{name} {0}", "{name} {}", "{name.__class__}"),
        *("{name!r}", "{name:>999999999}", "{name}\0", "{name}\ud800", 7, ["{name}"], {"other": "{name}"}),
        pytest.param("{name}" * 999, id="long"),
    ],
    ids=ascii,
)
def test_a_broken_text_is_named_and_shown_in_english(catalogue, text):
    loaded = catalogue(pt={"did_like": text, "home": "Início", "people": " ", "explore": None})
    t = loaded.languages["pt"]
    assert t("did_like", name="Ada") == "Ada liked your post"
    assert (t("home"), t("people"), t("explore")) == ("Início", "People", "Explore")
    [fault] = loaded.faults
    assert "pt.json: did_like: " in fault


def test_plurals_follow_the_rules_of_the_texts_language(catalogue):
    loaded = catalogue(
        ru={
            "likes": {"one": "{count} лайк", "few": "{count} лайка", "many": "{count} лайков"},
            "comments": {"one": "один", "few": "{count}", "many": "{count}"},  # would be wrong for 21
        },
        ar={"too_many": {"two": "صورتان", "other": "{count} صورة"}},
        ja={"likes": "{count}件"},
        pt={"likes": {"one": "{count} curtida"}},
    )
    ru, ar, ja, pt = (loaded.languages[tag] for tag in ("ru", "ar", "ja", "pt"))
    assert [ru("likes", count=count) for count in (21, 22, 11)] == ["21 лайк", "22 лайка", "11 лайков"]
    assert [ru("comments", count=count) for count in (1, 21)] == ["1 comment", "21 comments"]
    assert [ar("too_many", count=count) for count in (2, 3)] == ["صورتان", "3 صورة"]
    assert (ja("likes", count=1), ja("comments", count=1)) == ("1件", "1 comment")
    assert pt("likes", count=0) == "0 likes"
    assert [fault.rpartition("/")[2] for fault in loaded.faults] == [
        "ar.json: too_many: plural forms are missing: zero, one, few, many",
        "pt.json: likes: plural forms are missing: other",
        "ru.json: comments: missing placeholder {count}",
    ]


def test_english_texts_keep_their_direction_in_hebrew_pages(catalogue):
    t = catalogue(he={}).languages["he"]
    assert (t("home"), t("likes_sent", count=2)) == ("Home", "\u200e2 likes were saved.\u200e")
    assert "LINK" in t("mail_confirm", link="LINK").split()


def test_a_region_builds_on_its_language_and_changes_build_on_ours(catalogue):
    loaded = catalogue(en={"home": "Start"}, de={"people": "Verein"}, de_at={"home": "Daheim"}, pt={})
    at, de, pt = (loaded.languages[tag] for tag in ("de-AT", "de", "pt"))
    assert (at("home"), at("people"), at("settings")) == ("Daheim", "Verein", "Einstellungen")
    assert de("home") == Catalogue().languages["de"]("home")
    assert (pt("home"), Catalogue().languages["en"]("home")) == ("Start", "Home")


def test_readers_get_the_nearest_language(catalogue):
    loaded = catalogue(**{tag: {} for tag in ("pt", "pt-BR", "en-GB", "nl-BE", "zh-Hans", "zh-Hant")})
    expected = {
        "pt-br": "pt-BR", "pt-PT": "pt", "pt, pt-BR;q=0.9": "pt", "pt-BR, pt;q=0.9": "pt-BR", "en-US": "en",
        "en-GB": "en-GB", "nl, en": "nl-BE", "nl-BE;q=0, nl": "en", "zh-TW": "zh-Hant", "zh-CN": "zh-Hans",
    }  # fmt: skip
    assert {header: loaded.choose(None, header).language for header in expected} == expected
    assert [loaded.choose(chosen, "pt").language for chosen in ("de-CH", "fi")] == ["de", "pt"]


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ("fr_FR de_DE", {"fr-FR,fr;q=0.9": "fr-FR", "fr,en;q=0.5": "fr-FR", "fr-CA": "fr", "de-DE": "de-DE"}),
        ("fr fr_FR de_AT", {"fr": "fr", "fr-FR": "fr-FR", "de": "de", "de-DE": "de"}),
        ("no_NO", {"nb-NO,nb;q=0.9": "no-NO", "nn,en;q=0.5": "no-NO"}),
        ("nb_NO nn", {"no": "nb-NO", "nn-NO": "nn"}),
        ("he fil id", {"iw-IL": "he", "tl": "fil", "in": "id"}),
        ("es_419 pt pt_PT", {"es-MX,es;q=0.9": "es-419", "es": "es", "pt-PT": "pt-PT", "pt-AO": "pt-PT"}),
        ("es_MX pt_AO pt_BR", {"es-419": "es-MX", "es-ES": "es", "pt": "pt-BR"}),
        ("zh zh_TW", {"zh-Hant": "zh-TW", "zh-HK": "zh-TW", "zh-CN": "zh"}),
        ("zh_HK zh_Hans", {"zh": "zh-Hans", "zh-TW": "zh-HK"}),
        ("sr sr_RS@latin", {"sr-RS": "sr", "sr-Latn": "sr-Latn-RS", "sr-ME": "sr-Latn-RS"}),
    ],
)
def test_a_translation_is_served_under_the_codes_that_browsers_use(catalogue, files, expected):
    loaded = catalogue(**{code: {} for code in files.split()})
    assert {header: loaded.choose(None, header).language for header in expected} == expected


def test_a_language_builds_on_its_script_and_its_macrolanguage(catalogue):
    loaded = catalogue(zh_Hant={"home": "首頁"}, zh_TW={}, no={"home": "Hjem"}, nb={})
    assert [loaded.languages[tag]("home") for tag in ("zh-TW", "nb")] == ["首頁", "Hjem"]


def test_a_bad_file_is_named_and_the_others_work(tmp_path):
    files = {
        "it.JSON": '{"home": "Però"}\r\n'.encode("utf-16"), "._it.json": b"\0", "notes.txt": b"",
        "da.json": b'{\n"home": "Hjem",\n}', "fi.json": '{"home": "ä"}'.encode("cp1252"),
        "french.json": b"{}", "sv.json": b"[]", "xx.json": b"{}",
    }  # fmt: skip
    for name, content in files.items():
        (tmp_path / name).write_bytes(content)
    loaded = Catalogue(str(tmp_path))
    assert loaded.languages.keys() - Catalogue().languages.keys() == {"it"}
    assert loaded.languages["it"]("home") == "Però"
    for fault, cause in zip(loaded.faults, ("line", "UTF-8", "code", "object", "CLDR"), strict=True):
        assert cause in fault.partition(".json")[2]
    assert "No such file" in Catalogue(str(tmp_path / "absent")).faults[0]


def test_every_notification_is_a_whole_sentence():
    for key, text in originals().items():
        if key.startswith("did_"):
            assert ("{name}" in str(text)) == (key.removeprefix("did_").removesuffix("_more") in OF_OTHERS)


def test_spreadsheets_get_the_separator_of_their_language():
    assert [usual_form(tag) for tag in ("en-GB", "ja", "de", "pt-BR")] == 2 * ["comma"] + 2 * ["semicolon"]


@pytest.mark.slow
async def test_a_partial_language_works_everywhere(tmp_path, service, soon):  # noqa: F811
    texts = {
        "home": "Início", "now": "agora", "cancel": "{x}", "did_follow": "Agora {name} segue você",
        "mail_confirm_subject": "{site}: " + 30 * "confirme ", "mail_confirm": "Sem o link",
    }  # fmt: skip
    setting, headers = write_languages(tmp_path / "languages", pt_BR=texts, he={}), {"Accept-Language": "pt"}
    with mail_server() as server:
        async with (
            running(tmp_path / "node", setting, service.allowed, *server.settings) as node,
            Visitor(node, **headers) as browser,
        ):
            ada, bob, phone = await node.sign_up("ada"), await node.sign_up("bob"), service.new_device()
            await ada.call("PUT", "/v1/push/subscription", json={**phone.subscription, "language": "pt-BR"})
            await bob.follow(ada)
            assert (await wait_for(phone))["title"] == "Agora bob segue você"

            await ada.call("PUT", f"{PATH}/address", json={"address": "ada@example.org"}, headers=headers)
            mail = await server.next("ada@example.org", 0)
            assert "confirme" in mail["Subject"] and link_of(mail)

            await browser.sign_in("ada")
            page = (await browser.get("/notifications")).text
            assert Elements(page).named("html") == [{"lang": "pt-BR"}]
            assert 'Agora <a class="by" href="/@bob" dir="auto">bob</a> segue você' in page
            assert "Início" in page and "Explore" in page
            script = (await browser.get(re.search(r'src="([^"]*/words/pt-BR.js)"', page)[1])).text
            assert '"now":"agora"' in script and '"cancel":"Cancel"' in script
            of_other_node = await browser.get("/assets/0/words/sr-Latn-video.js", 303)
            assert of_other_node.headers["location"].endswith("/words/en-video.js")

            await browser.send("/settings", "/preferences", language="he")
            page = (await browser.get("/settings")).text
            assert all(f">{name}<" in page for name in ("English", "Deutsch", "Português (Brasil)", "עברית"))
            assert Elements(page).named("html") == [{"lang": "he", "dir": "rtl"}]


@pytest.mark.slow
async def test_a_translation_is_never_markup(tmp_path):
    """Follows the links of all pages that a member reaches."""
    setting = write_languages(tmp_path / "languages", en=generated("en", lambda text: MARKUP + text))
    async with running(tmp_path / "node", setting) as node, Visitor(node) as browser:
        ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
        post = await ada.post_photo(caption="#dusk")
        await bob.call("POST", f"/v1/posts/{post['id']}/comments", json={"text": "Where?"})
        await node.settled()
        await browser.sign_in("ada")
        paths = ["/"]
        for path in paths:
            answer = await browser.http.get(path)
            assert answer.status_code < 500, path
            if answer.headers.get("content-type", "").startswith("text/html"):
                assert "<blink>" not in answer.text, path
                paths += set(re.findall(r'<a [^>]*href="(/[^"?#]*)', answer.text)) - set(paths)
        assert len(paths) > 25 and "&lt;blink&gt;" in (await browser.get("/")).text


def test_a_translation_is_text_in_a_plan_of_seats(catalogue):
    t = catalogue(en=generated("en", lambda text: MARKUP + text)).languages["en"]
    table = plan_piece((SeatRow(label="A", seats=("1",), states=BLOCKED),), t).plain
    assert b"<blink>" not in table and table.count(b"&lt;blink&gt;") == 3
