"""The cluster page, which only admins with a recent sign-in can see. For others it does not exist."""

import re
from urllib.parse import quote

import pytest
import trio

from cluster.partition.commands import Deliver, Delivery
from node.social.blob_references import Keep, blob_partition
from node.social.state_machine import encode
from tests.node.cluster_fixture import running_cluster
from tests.node.features.answers import problem
from tests.node.node_fixture import PARTITIONS, running
from tests.node.operations.admin.test_admin import failed_photo, run_with_services
from tests.node.web.visitors import Elements, Visitor

PATH = "/admin/cluster"
OVERVIEW = "/v1/admin/cluster/overview"
MOVE_TIMEOUT_S = 60.0  # for the partitions to get their planned voters


async def make_admin(node, user):
    answer = await node.admin.post(f"/v1/admin/accounts/{user.id}/role", json={"role": "admin"})
    assert answer.status_code == 200, answer.text


def without_paths(html):
    """Return a page without the parts that differ between URLs and visits."""
    return re.sub(r'(next=|content=|value=)"?[^"]*"', "", html)


@pytest.mark.slow
async def test_the_page_does_not_exist_for_other_users(node):
    await node.sign_up("ada")
    async with Visitor(node) as stranger, Visitor(node) as ada:
        await ada.sign_in("ada")
        here, nowhere = await ada.get(PATH, 404), await ada.get("/@nobody", 404)
        assert without_paths(here.text) == without_paths(nowhere.text)
        assert set(here.headers) == set(nowhere.headers)
        assert (await stranger.get(PATH, 303)).headers["Location"] == f"/sign-in?next={quote(PATH, safe='')}"
        assert PATH not in (await ada.get("/settings")).text
        problem(await ada.http.get(OVERVIEW), 403, "forbidden")
        problem(await stranger.http.get(OVERVIEW), 401, "unauthenticated")


@pytest.mark.slow
async def test_a_single_node_explains_how_to_create_a_cluster(node):
    await make_admin(node, await node.sign_up("ada"))
    async with Visitor(node) as ada:
        await ada.sign_in("ada")
        assert PATH in (await ada.get("/settings")).text
        answer = await ada.get(PATH)
        html, page = answer.text, Elements(answer.text)
        assert "Single node. Writes are accepted." in html and "heliograph cluster init" in html
        assert len(page.named("use")) >= PARTITIONS
        assert "unsafe" not in answer.headers["Content-Security-Policy"]
        for tag, attributes in page.all:
            assert "style" not in attributes and not any(name.startswith("on") for name in attributes), tag
        drawn = {one["href"] for one in page.named("use")}
        # every shape that the page refers to exists
        assert drawn <= {f"#{one['id']}" for _, one in page.all if "id" in one}
        view = (await ada.http.get(OVERVIEW)).json()
        assert view["alone"] and view["tone"] == "well" and len(view["ring"]) == PARTITIONS
        assert [one["data-node"] for one in page.named("li") if "data-node" in one] == [
            one["node_id"] for one in view["nodes"]
        ]


@pytest.mark.slow
async def test_an_admin_whose_sign_in_is_too_old_must_sign_in_again(tmp_path):
    async with (
        running(tmp_path / "node", "accounts.admin_session_s=0.001") as node,
        Visitor(node) as ada,
    ):
        await make_admin(node, await node.sign_up("ada"))
        await ada.sign_in("ada")
        page = (await ada.get(PATH, 403)).text
        assert f'href="/sign-in?next={PATH}"' in page and "<cluster-view" not in page
        problem(await ada.http.get(OVERVIEW), 403, "session_too_old")


async def create_dead_letters(fixture):
    """Create a failed photo, and a message that refers to a missing blob."""
    digest = bytes(range(32))
    await failed_photo(fixture.services, "bob")
    letter = Delivery(3, 0, 1, encode(Keep(digest, 77, 5, True)))
    await fixture.services.engine.propose(blob_partition(digest), Deliver(1, 1, b"\0" * 16, (letter,)))
    await fixture.services.engine.visible(blob_partition(digest))


@pytest.mark.slow
async def test_dead_letters_are_shown_retried_and_dropped(tmp_path):
    await run_with_services(tmp_path / "node", create_dead_letters)
    async with running(tmp_path / "node") as node, Visitor(node) as ada:
        await make_admin(node, await node.sign_up("ada"))
        await ada.sign_in("ada")
        html = (await ada.get(PATH)).text
        assert "A photo by bob failed after 3 attempts" in html and "it broke" in html
        assert "Keep from partition 3" in html and "reference_missing" in html
        view = (await ada.http.get(OVERVIEW)).json()
        paths = [letter["path"] for letter in view["letters"]]
        assert paths == re.findall(r'data-letter="([^"]+)"', html) and len(paths) == 2
        write = {"Heliograph-CSRF": await ada.token()}
        problem(await ada.http.post(f"{paths[1]}/drop"), 403, "forbidden")
        for path in (f"{paths[0]}/retry", f"{paths[1]}/drop"):
            assert (await ada.http.post(path, headers=write)).status_code == 204
        with trio.fail_after(10):
            while (await ada.http.get(OVERVIEW)).json()["letters"]:
                await trio.sleep(0.05)
        assert "None." in (await ada.get(PATH)).text


@pytest.mark.slow
async def test_a_cluster_of_three_nodes_is_shown(tmp_path):
    async with running_cluster(tmp_path, "abc") as (first, *_):
        await make_admin(first.node, await first.node.sign_up("ada"))
        async with Visitor(first.node) as ada:
            await ada.sign_in("ada")
            with trio.fail_after(MOVE_TIMEOUT_S):
                while True:
                    view = (await ada.http.get(OVERVIEW)).json()
                    lanes, voters = ({segment[field] for segment in view["ring"]} for field in (1, 3))
                    if not view["notes"] and voters == {"ABC"} and lanes == {0, 1, 2}:
                        html = (await ada.get(PATH)).text  # a leadership may be moving just now
                        if "All 3 nodes are online. Writes are accepted." in html:
                            break
                    await trio.sleep(0.1)
            assert all(node["heard"] and node["up_s"] > 0 and node["applied"] for node in view["nodes"])
            assert re.findall(r'class="letter" aria-hidden="true">(\w)<', html) == ["A", "B", "C"]


@pytest.mark.slow
async def test_layouts_are_staged_planned_and_applied_without_scripts(tmp_path):
    async with running_cluster(tmp_path, "ab") as (first, *_):
        await make_admin(first.node, await first.node.sign_up("ada"))
        async with Visitor(first.node) as ada:
            await ada.sign_in("ada")
            html = (await ada.get(PATH)).text
            assert "Every node stores all photos" in html and "Apply this plan" not in html
            node = re.findall(r'<option value="(\w{32})">B ', html)[0]

            async def stage(**fields):
                return await ada.send(PATH, f"{PATH}/layout/stage", node=node, **fields)

            for fields, why in (
                ({"weight": "0"}, "a weight is a number from 1 to 10000"),
                ({"weight": "ten"}, "a weight is a number"),
                ({}, "nothing was chosen"),
                ({"role": "remove", "successor": node}, "only another node can replace"),
                ({"zone": "z" * 65}, "the name of the zone is too long"),
            ):
                refused = await stage(**fields)
                assert refused.status_code == 422 and why in refused.text
            staged = await stage(zone="<attic>", weight="300", role="drain")
            assert staged.status_code == 303
            html = (await ada.get(staged.headers["Location"])).text
            for text in (
                "staged: zone &lt;attic&gt;",
                "staged: weight 300",
                "staged: drain",
                "Apply this plan",
            ):
                assert text in html
            version = re.findall(r'name="version" value="([^"]+)"', html)[0]

            async def apply(version):
                return await ada.send(f"{PATH}?plan", f"{PATH}/layout/apply", version=version)

            outdated = await apply("1-abcdef")
            assert outdated.status_code == 422 and "have changed since this plan" in outdated.text
            in_german = await ada.send(
                f"{PATH}?plan", f"{PATH}/layout/apply", {"Accept-Language": "de"}, version="1-abcdef"
            )
            assert "Nicht möglich: Das Layout oder die Knoten haben sich" in in_german.text
            applied = await apply(version)
            assert applied.status_code == 303, applied.text
            html = (await ada.get(applied.headers["Location"])).text
            assert "The layout is applied" in html and "being drained" in html and "by an admin" in html
            view = (await ada.http.get(OVERVIEW)).json()
            assert f'data-version="{view["layout_version"]}"' in html

            for fields, text in (
                ({"paused": "1"}, "Moving photos is paused."),
                ({"paused": "0"}, "Pause moving"),
                ({"rate": "7"}, "Each node receives at most 7 MB/s."),
            ):
                changed = await ada.send(PATH, f"{PATH}/layout/moves", **fields)
                assert text in (await ada.get(changed.headers["Location"])).text
            assert (await ada.send(PATH, f"{PATH}/layout/moves", rate="fast")).status_code == 422

            await stage(weight="5")
            reverted = await ada.send(PATH, f"{PATH}/layout/revert")
            assert "staged: " not in (await ada.get(reverted.headers["Location"])).text
