"""A MkDocs hook that ranks task sections above text that merely mentions a search term."""

import json
from collections.abc import Mapping
from pathlib import Path

# These pages touch on nearly every topic. Keys are URL prefixes.
PAGE_WEIGHTS = {
    "CHANGELOG.html#": 0.3,
    "CONTRIBUTING": 0.6,
    "docs/index.": 0.2,
    "docs/development/": 0.6,
    "docs/reference/cli.": 0.7,
    "docs/reference/compatibility.html#supported-operations": 0.2,
    "docs/testing/failure-scenarios.": 0.7,
    "docs/troubleshooting/alerts.": 0.6,
    # These sections only link to the page on corruption.
    "docs/troubleshooting/disaster-recovery.html#corrupted-": 0.2,
    "docs/troubleshooting/disaster-recovery.html#repair-a-corrupted-": 0.2,
}

# Material scores a page's introduction about 2.5 times as high as its sections,
# so one word in a page title would outrank a heading that matches the whole query.
INTRODUCTION_WEIGHT = 0.65

# Material does not normalize scores by length, which favors long sections.
LONG_SECTION_WORDS = 300


def boost(entry: Mapping[str, str]) -> float:
    location = entry["location"]
    weight = next(
        (w for prefix, w in PAGE_WEIGHTS.items() if location.startswith(prefix)), 1
    )
    if "#" not in location:
        weight *= INTRODUCTION_WEIGHT

    words = len(entry["text"].split())
    if words > LONG_SECTION_WORDS:
        weight *= (LONG_SECTION_WORDS / words) ** 0.25
    return round(weight, 2)


def on_post_build(config: Mapping[str, str]) -> None:
    """Adjust the search index. Hooks run after the plugin that writes it."""
    path = Path(config["site_dir"], "search", "search_index.json")
    index = json.loads(path.read_text(encoding="utf-8"))
    for entry in index["docs"]:
        entry["boost"] = boost(entry)
    path.write_text(json.dumps(index, separators=(",", ":")), encoding="utf-8")
