"""The HTML of photos: dimensions, sources and placeholders, which browsers need before a photo is loaded."""

import pytest
from blurhash import encode

from node.features.posts import pictures
from node.features.posts.views import MediaUrls, MediaView, VariantUrls
from node.images.variant_specs import LARGER, RECIPES, SCALED
from node.images.variants import scaled_size
from node.social.photo_sizes import has_size

SIZES = (*SCALED, *LARGER)


def medium(width, height, placeholder=None, avif="/media/1/2/{}.avif"):
    def urls_of(name):
        return VariantUrls(f"/{name}.webp", f"/{name}.jpeg", avif.format(name))

    larger = (urls_of(one.name) if has_size(one.name, width, height) else None for one in LARGER)
    urls = MediaUrls(*(urls_of(recipe.name) for recipe in RECIPES), *larger, None)
    return MediaView("1", "image/jpeg", width, height, "", placeholder, urls, None)


@pytest.mark.parametrize("size", [(4000, 3000), (3000, 4000), (640, 480), (1080, 1), (1, 1), (333, 1001)])
def test_the_declared_widths_match_the_variants(size):
    widths = pictures.widths(medium(*size))
    assert widths == {recipe.name: scaled_size(*size, recipe)[0] for recipe in SIZES}


def test_srcset_lists_each_width_once():
    assert pictures.srcset(medium(4000, 3000), "webp") == (
        "/small.webp 320w, /medium.webp 640w, /large.webp 1080w, /xlarge.webp 2048w, /xxlarge.webp 4000w"
    )
    assert pictures.srcset(medium(500, 400), "jpeg") == "/small.jpeg 320w, /medium.jpeg 500w"
    assert pictures.srcset(medium(64, 48), "jpeg") == "/small.jpeg 64w"


def test_lists_name_avif_files_only_when_they_exist():
    asked = medium(500, 400)
    assert [form for form, _ in pictures.sources(asked, False)] == ["webp"]
    assert pictures.sources(asked, True)[0] == (
        "avif",
        "/media/1/2/small.avif 320w, /media/1/2/medium.avif 500w",
    )
    existing = medium(500, 400, avif=f"https://photos.example/media/{'0f' * 32}.avif?viewer=1")
    assert [form for form, _ in pictures.sources(existing, False)] == ["avif", "webp"]


def test_a_placeholder_has_the_colours_of_the_photo():
    red = encode([[[250, 5, 5]] * 8] * 6, components_x=4, components_y=3)
    squares = pictures.placeholder(red, True)
    assert [(x, y) for x, y, _ in squares] == [(x, y) for y in range(3) for x in range(4)]
    assert all(colour in ("#f00", "#e00", "#f10", "#f01") for _, _, colour in squares)
    assert len(pictures.placeholder(red, False)) == 12


@pytest.mark.parametrize("broken", [None, "", "L", "LLLLLLLL", "L" * 28 + "é"])
def test_an_invalid_placeholder_is_ignored(broken):
    assert pictures.placeholder(broken, True) == ()


def test_very_tall_photos_are_cropped_in_the_feed():
    assert pictures.is_tall(medium(100, 126)) and not pictures.is_tall(medium(100, 125))


@pytest.mark.parametrize("size", [(4000, 3000), (3000, 4000), (640, 480), (1080, 1), (1, 1), (333, 1001)])
def test_the_declared_heights_match_the_variants(size):
    heights = pictures.heights(medium(*size))
    assert heights == {recipe.name: scaled_size(*size, recipe)[1] for recipe in SIZES}


def test_a_tile_has_the_proportions_of_its_photo_within_limits():
    shapes = [medium(300, 400), medium(300, 200), medium(9000, 100), medium(100, 9000), medium(0, 0), None]
    assert [pictures.ratio(shape) for shape in shapes] == ["0.75", "1.50", "6.00", "0.40", "1.00", "1.00"]
    assert pictures.tile_sizes(shapes[1]) == "auto, (min-width: 60rem) 22rem, 49vw"
    assert pictures.tile_sizes(shapes[2]) == "auto, (min-width: 60rem) 90rem, 100vw"
