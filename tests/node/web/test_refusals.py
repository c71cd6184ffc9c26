"""Every refusal that a page can cause has a sentence in the reader's language, next to its field."""

import ast
import re
from functools import cache
from html import unescape
from html.parser import HTMLParser
from pathlib import Path

import pytest

from cluster.partition.commands import Refused
from node.http.routes import PARAMETER
from node.runtime.problems import CODES, Problem
from node.social.conversation_rows import TOO_MANY
from node.web.assets import FOLDER
from node.web.i18n import Catalogue
from node.web.mistakes import BY_CODE, BY_DETAIL, sentence_of, text_by_detail
from tests.node.all_routes import ROOT, WEB_APP
from tests.node.features.visibility.route_paths import template_of
from tests.node.node_fixture import picture, running
from tests.node.web.visitors import Visitor

LANGUAGES = Catalogue().languages
t = LANGUAGES["de"]
GERMAN = {"Accept-Language": "de"}
VAGUE = {t(key) for key in ("problem_more", "problem_conflict", "problem_invalid")}
FORBIDDEN = {"entry": "zqforbidden", "action": "reject"}
LATER = "2099-05-06T10:00"

# --- the tables --------------------------------------------------------------------------------------------
# Codes that get a general sentence, by the reason.
GENERAL = {
    "only a faulty script or program causes it": (
        "malformed_request malformed_json malformed_form invalid_token method_not_allowed length_required "
        "range_not_satisfiable unknown_field headers_too_large"
    ),
    "the server is at fault": "internal not_implemented unavailable",
    "the admins' own message is shown": "text_not_allowed",
    "the pages for signing in and up explain it": (
        "second_factor_needed retired sign_up_closed invitation_needed invitation_unknown invitation_expired "
        "invitation_used answer_needed waiting application_rejected provider_needed password_needed"
    ),
}
# Conflicts for which "This has changed in the meantime" is true, or that no member's page can cause.
CHANGED = re.compile(
    "meanwhile|at the same time|changed again|by now|has another|was trashed|another request|already$|"
    "^(upload|medium|post|list|blob|this archive) (is )?7|Upload-Concat|remake|published hash|mail.host|"
    "group_id|two people talk|is not a group|has no judges|edge nodes|generations of keys"
)
OF_ADMINS = (
    "certificates",
    "checks",
    "mastodon",
    "offload",
    "oidc",
    "sign_up",
    "site",
    "topics",
    "moderation",
)


def refusals_in_source(code):
    """Yield the details that features give with a code, with 7 for each value."""
    for path in (*ROOT.glob("node/features/*/*.py"), *ROOT.glob("node/social/*.py")):
        source = path.read_text()
        if path.parent.name in OF_ADMINS or f'"{code}"' not in source:
            continue
        for call in ast.walk(ast.parse(source)):
            match call:
                case ast.Call(ast.Name("Refused" | "Problem"), [ast.Constant(given), detail]) if (
                    given == code
                ):
                    parts = detail.values if isinstance(detail, ast.JoinedStr) else [detail]
                    text = "".join(part.value if isinstance(part, ast.Constant) else "7" for part in parts)
                    if len(re.findall("[a-z]+", text)) > 3:
                        yield text


def test_each_code_has_a_sentence():
    assert CODES.keys() - BY_CODE.keys() == {code for codes in GENERAL.values() for code in codes.split()}
    for words in LANGUAGES.values():
        for code in CODES.keys() - {"text_not_allowed"}:
            assert not re.search("zqmark|{", sentence_of(words, Problem(code, "zqmark")))


def test_scripts_explain_a_code_as_the_server_does():
    table = re.search(r"const TEXTS = \{(.*?)\}", (FOLDER / "problems.js").read_text(), re.DOTALL)[1]
    texts = dict(re.findall(r'(\w+): "(\w+)"', table))
    assert texts.items() - BY_CODE.items() == {("text_not_allowed", "text_not_allowed")}


def test_each_pattern_gives_the_values_of_its_text():
    for patterns in BY_DETAIL.values():
        for pattern, key in patterns.items():
            assert set(re.findall(r"\{(\w+)\}", str(t.texts[key]))) == re.compile(pattern).groupindex.keys()


@pytest.mark.slow
def test_each_conflict_has_its_own_sentence():
    details = set(refusals_in_source("conflict"))
    details = {re.sub("^7:|(?<=are in )7|7(?= to get)", TOO_MANY, detail) for detail in details}
    general = {detail for detail in details if not text_by_detail(Refused("conflict", detail))}
    assert len(details) > 100
    unexplained = sorted(detail for detail in general if not CHANGED.search(detail))
    assert not unexplained, f"add these to BY_DETAIL: {unexplained}"


def test_no_template_or_text_has_a_place_for_a_detail():
    shown = [key for key, text in t.texts.items() if "{detail}" in str(text) and not key.startswith("mail_")]
    assert shown == []
    for path in Path(ROOT).glob("node/**/templates/*.html"):
        assert not re.search(r"(error|problem|refusal)\.detail", path.read_text()), path


# --- all forms ---------------------------------------------------------------------------------------------
BAD_TEXTS = ("x" * 5001, "zqforbidden", "a\x01b", "  ", "2022-02-30")
BAD_VALUES = {
    "number": ("0", "-1", "999999", "1.5", "x"),
    "date": ("2022-02-30",),
    "time": ("25:00",),
    "datetime-local": ("2022-02-30T10:00", "2001-01-01T10:00", ""),
}
GOOD_VALUES = {"datetime-local": LATER, "url": "https://example.org/", "email": "ada@example.org"}
# These follow from an earlier value that was accepted.
REPEATED = (t("contests_no_repeated"), t("uploader_left_out", count=1), t("problem_gone"))
# Forms whose texts are no content, and whose refusals have their own tests.
LEFT_OUT = re.compile(r"^/(sign-|admin|settings/(security/app|terminal))|/check-in$")


class Forms(HTMLParser):
    """The forms of a page: `all` has the attributes, good values and text fields of each."""

    def __init__(self, html):
        super().__init__()
        self.all, self.select, self.area = [], "", ""
        self.feed(html)

    def handle_starttag(self, tag, attributes):
        field = dict(attributes)
        if tag == "form":
            self.all.append((field, {}, {}))
        if not self.all or not (name := field.get("name", self.select if tag == "option" else "")):
            return
        _, values, typed = self.all[-1]
        kind = field.get("type", "text") if tag in ("input", "textarea") else tag
        if kind == "select":
            self.select = name
        elif kind in ("option", "radio", "hidden", "button"):
            if name not in values or {"selected", "checked"} & field.keys():
                values[name] = field.get("value") or ""
        elif kind not in ("checkbox", "file", "search"):
            usual = "bob" if "spellcheck" in field else GOOD_VALUES.get(kind, "Walk")
            values[name] = field.get("value") or (usual if "required" in field else "")
            typed[name], self.area = kind, name if tag == "textarea" else ""

    def handle_data(self, text):
        if self.area and self.lasttag == "textarea" and text.strip():
            self.all[-1][1][self.area] = text

    def handle_endtag(self, _):
        self.area = ""


async def forms_of_site(visitor, waiting):
    """Follow the links from these paths, and return each kind of form once."""
    routes = {route.path for routes in WEB_APP for route, _ in routes.handlers if route.method == "GET"}
    waiting, seen, forms = (
        [*waiting, *sorted(path for path in routes if not PARAMETER.search(path))],
        set(),
        {},
    )
    for path in waiting:
        kind = template_of(path), re.sub(r"\d+", "", path.partition("?")[2]) if "action=" in path else ""
        if kind in seen or kind[0] not in routes or LEFT_OUT.search(path) or "download" in path:
            continue
        seen.add(kind)
        page = await visitor.http.get(path)
        if page.status_code == 200 and page.headers["Content-Type"].startswith("text/html"):
            waiting += map(unescape, re.findall(r'<a [^>]*href="(/[^"#]*)', page.text))
            for form, good, typed in Forms(page.text).all:
                if typed and form.get("method") == "post":
                    forms.setdefault((re.sub(r"\d+", "", form["action"]), *typed), (form, good, typed))
    # These change what other forms have, so they come last.
    return sorted(forms.values(), key=lambda found: bool(re.search("/cancel|/seasons/", found[0]["action"])))


async def add_things(node, ada):
    """Return the paths of things that Ada can change."""
    bob = await node.sign_up("bob")
    await bob.follow(ada)
    await node.admin.put("/v1/admin/group-settings", json={"makers": "members"})
    await node.admin.post("/v1/admin/site", json={"invitations_each": 50})
    await node.admin.post("/v1/admin/forbidden-words", json={"words": [FORBIDDEN]})
    post, other = await ada.post_photo(), await bob.post_photo()
    made = {
        page: (await ada.call("POST", f"/v1{path}", json=body))["id"]
        for page, path, body in (
            ("albums", "/albums", {"title": "Mine"}),
            ("events", "/booking/events", {"title": "Walk", "starts_at": f"{LATER}:00Z", "seats": 5}),
            ("contests", "/contests", {"theme": "Light", "deadline": f"{LATER}:00Z"}),
            ("saved", "/saved/collections", {"name": "Later"}),
            ("groups", "/groups", {"name": "Club"}),
        )
    }
    await node.settled()
    media = f"media={post['media'][0]['id']}"
    return [
        *(f"/{page}/{id}" for page, id in made.items()),
        f"/contests/{made['contests']}/enter?{media}", f"/p/{post['id']}/people", f"/p/{other['id']}/report",
        f"/p/{other['id']}/save", f"/new?{media}", "/messages/to/bob",
        *(f"/library/change?action={name}&{media}" for name in ("caption", "keywords", "taken", "shift")),
    ]  # fmt: skip


@cache
def is_german(sentence):
    """Return whether the text consists of German texts."""
    for text in sorted((text for text in _TEMPLATES if text[0] in sentence), key=lambda text: -len(text[0])):
        sentence = re.sub(text[1], "", sentence)
    return not re.search(r"\w", sentence)


_TEMPLATES = [
    (max(parts, key=len), ".*".join(map(re.escape, parts)))
    for text in t.texts.values()
    for form in (text.values() if isinstance(text, dict) else [text])
    if len(max(parts := re.split(r"\{\w+\}", form), key=len)) > 9
]


def faults_of(answer, name, value):
    """Yield what is wrong with the response to a form whose field has a bad value."""
    shown = re.search(
        r'<p class="wrong"(?![^>]*hidden)[^>]*role="alert"[^>]*>(.*?)</p>', answer.text, re.DOTALL
    )
    if not shown:
        yield f"the form is not shown again: {answer.status_code}"
        return
    if (sentence := unescape(shown[1])) in VAGUE or not is_german(sentence):
        yield f"it says {sentence[:100]!r}"
    marked = re.findall(r"<[^<>]* aria-invalid=[^>]*>", answer.text)
    if name.startswith("alt_") or (
        value == BAD_TEXTS[0] and "multipart" in answer.request.headers["Content-Type"]
    ):
        return  # The refusal names no photo; an upload's form is not read beyond such a text.
    if len(marked) != 1 or 'aria-describedby="wrong' not in marked[0]:
        yield f"no field has {sentence[:100]!r}"
    if name != "password" and value.strip() not in answer.text:
        yield "the value is lost"


@pytest.mark.slow
async def test_each_form_explains_bad_values_in_german_next_to_a_field(tmp_path):
    async with running(tmp_path / "node") as node, Visitor(node, **GERMAN) as visitor:
        paths = await add_things(node, await node.sign_up("ada"))
        await visitor.sign_in("ada")
        forms, faults, refused = await forms_of_site(visitor, paths), set(), 0
        for form, good, typed in forms:
            path = form["action"]
            files = {"photo": ("a.jpg", picture())} if form.get("enctype") else None
            for name, kind in typed.items():
                for value in BAD_VALUES.get(kind, BAD_TEXTS):
                    key = {"attempt": f"{refused}-{hash((path, name, value))}"} if "attempt" in good else {}
                    answer = await visitor.http.post(path, data=good | key | {name: value}, files=files)
                    if answer.status_code >= 400 and not any(text in answer.text for text in REPEATED):
                        refused += 1
                        faults |= {
                            f"{path} {name}={value[:12]!r}: {why}" for why in faults_of(answer, name, value)
                        }
    assert not faults, "\n".join(sorted(faults))
    assert len(forms) > 25 and refused > 200


# --- scripts -----------------------------------------------------------------------------------------------
async def script_call(visitor, method, path, **request):
    return await visitor.http.request(
        method, path, headers={"Heliograph-CSRF": await visitor.token()}, **request
    )


@pytest.mark.slow
async def test_a_script_gets_a_sentence_and_its_field_and_a_program_does_not(node):
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    await node.admin.post("/v1/admin/forbidden-words", json={"words": [FORBIDDEN]})
    post = await ada.post_photo()
    await ada.call("POST", "/v1/saved/collections", json={"name": "Later"})
    edit, me = f"PATCH /v1/posts/{post['id']}", "PATCH /v1/users/me"
    taken = {"action": "taken", "taken": "2022-02-30", "media_ids": [post["media"][0]["id"]]}
    cases = [
        (
            f"POST /v1/users/{bob.id}/messages",
            {"media_ids": ["1"] * 11},
            "media_ids",
            t("field_many", most=10),
        ),
        ("POST /v1/library/change", taken, "taken", t("field_example", example="1998-07-12 18:30")),
        ("POST /v1/saved/collections", {"name": "Later"}, None, t("rename_taken")),
        (edit, {"date": "2022-02-30"}, "date", t("problem_date")),
        (edit, {"caption": "x" * 2201}, "caption", t("field_long", most=2200)),
        (edit, {"location": "zqforbidden"}, "location", t("text_not_allowed")),
        (me, {"website": "a b"}, "website", t("problem_website")),
        (me, {"display_name": "a\tb"}, "display_name", t("field_text", most=60)),
    ]
    async with Visitor(node, **GERMAN) as visitor:
        await visitor.sign_in("ada")
        for route, body, field, sentence in cases:
            worded = (await script_call(visitor, *route.split(), json=body)).json()
            assert "field" in worded, body
            named = worded.pop("field")
            assert (worded.pop("message"), field and named) == (sentence, field)
            assert (await ada.ask(*route.split(), json=body)).json() == worded


@pytest.mark.slow
async def test_a_page_learns_of_a_limit_before_it_uploads(tmp_path, monkeypatch):
    monkeypatch.setattr("node.features.albums.actions.PHOTOS_MAX", 1)
    flags = "moderation.new_account_days=3", "moderation.new_account_posts=3"
    async with running(tmp_path / "node", *flags) as node, Visitor(node, **GERMAN) as visitor:
        ada = await node.sign_up("ada")
        await node.admin.post(f"/v1/admin/accounts/{ada.id}/quota", json={"bytes": 5000})
        album = await ada.call("POST", "/v1/albums", json={"title": "Mine"})
        await visitor.sign_in("ada")

        async def refusal(**query):
            answer = await script_call(visitor, "POST", "/new/room", params=query)
            return answer.json()["message"] if answer.status_code != 204 else None

        assert await refusal(size=5000, posts=2, story=1) is None
        assert await refusal(posts=1, album=album["id"]) is None
        assert await refusal(posts=2, album=album["id"]) == t("refusal_album_full", most=1)
        assert await refusal(posts=3) == t("problem_new_account")
        assert await refusal(size=5001) == t("problem_quota")


@pytest.mark.slow
async def test_a_page_learns_the_sizes_of_own_files_unless_they_are_too_many(node, monkeypatch):
    monkeypatch.setattr("node.features.reuse.upload_room.MEDIA_AT_ONCE", 2)
    ada, bob = await node.sign_up("ada"), await node.sign_up("bob")
    files = [picture(size=(side, side)) for side in (20, 60, 100, 140)]
    for user, file in zip((ada, ada, ada, bob), files, strict=True):
        await user.call("POST", "/v1/library", files={"photo": ("a.jpg", file, "image/jpeg")})
    async with Visitor(node) as visitor:
        await visitor.sign_in("ada")
        sizes = (await script_call(visitor, "POST", "/new/sizes")).json()
        assert sorted(sizes) == sorted(map(len, files[:3]))
        monkeypatch.setattr("node.features.reuse.upload_room.MEDIA_READ_MAX", 2)
        assert (await script_call(visitor, "POST", "/new/sizes")).json() is None


@pytest.mark.slow
async def test_a_button_says_that_its_subject_has_gone(node):
    ada = await node.sign_up("ada")
    await node.admin.post("/v1/admin/site", json={"invitations_each": 1})
    link = await ada.call("POST", "/v1/guest-links", json={})
    album = await ada.call("POST", "/v1/albums", json={"title": "Mine"})
    async with Visitor(node, **GERMAN) as visitor:
        await visitor.sign_in("ada")
        await visitor.send("/settings/invitations", "/settings/invitations")
        page = await visitor.get("/settings/invitations")
        buttons = {
            re.search(r'action="([^"]+/revoke)"', page.text)[1]: "refusal_revoked",
            f"/settings/links/{link['id']}/revoke": "refusal_revoked",
            f"/albums/{album['id']}/delete": "problem_gone",
        }
        for path, key in buttons.items():
            first, second = [await script_call(visitor, "POST", path, data={"csrf": ""}) for _ in range(2)]
            assert first.status_code == 303 and t(key) in second.text, path
