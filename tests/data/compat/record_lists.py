"""record_lists.py LABEL=DIR...: records in lists.txt what the tcpmon-manager in each DIR makes of each list.

LABEL is a release, or "today". The results under other labels are kept. Seeded tables with common headings are added if they are missing.
"""
import json
import random
import subprocess
import sys
import tempfile
from pathlib import Path

FILE = Path(__file__).with_name("lists.txt")
SEEDED_TABLES = 200
# Headings that mean the same, the values under them, and the share of tables that have such a column.
COLUMNS = [
    (["Name", "Device", "Hostname", "Service", "Description", "Server"], ["nas", "wiki", "till"], 0.75),
    (["Port", "Ports", "TCP port"], ["445", "8080", "22", ""], 0.6),
    (["Site", "Branch", "Customer", "Location", "Group"], ["North", "South", "West"], 0.35),
    (["Type", "Protocol"], ["https", "ping", "tcp", "udp", ""], 0.25),
    (["Notes", "Password", "Owner", "Model"], ["plum", "fig", ""], 0.3),
    (["Gateway", "DNS"], ["10.0.0.1", "10.0.0.2", "10.0.0.3"], 0.15),
    (["VLAN", "Switch port"], ["10", "20", "30"], 0.15),
]
HOSTS = (["IP", "IP address", "Address", "Host"], ["10.0.0.7", "10.0.0.8", "10.0.0.9", "h.lan", "DHCP"])
URLS = (["URL", "Address"], ["https://a.example.org", "http://10.0.0.7:8080/", "10.0.0.8:445", "10.0.0.9"])


def seeded_table(seed: int) -> str:
    dice = random.Random(seed)
    kinds = [(headings, values) for headings, values, share in COLUMNS if dice.random() < share]
    kinds.insert(1, HOSTS if dice.random() < 0.75 else URLS)
    if dice.random() < 0.5:
        dice.shuffle(kinds)
    columns = [[dice.choice(headings), *dice.sample(values, 3)] for headings, values in kinds]
    separator = dice.choice([",", ";", "\t", " | "])
    return "\n".join(separator.join(row) for row in zip(*columns))


def imported(programs: str, text: str) -> str:
    """Returns the targets as JSON, without their titles. A target that has only a name and an address is NAME=ADDRESS."""
    with tempfile.TemporaryDirectory() as directory:
        fleet = Path(directory) / "fleet.json"
        command = [Path(programs) / "tcpmon-manager", "add", "-", "--config", fleet, "--data", directory]
        subprocess.run(command, input=text.encode(), capture_output=True, timeout=60)
        targets = json.loads(fleet.read_bytes()).get("targets", []) if fleet.exists() else []
    for target in targets:
        target.pop("title", None)
    return json.dumps(["{name}={address}".format(**it) if set(it) == {"name", "address"} else it for it in targets])


def main() -> None:
    introduction, *blocks = FILE.read_text(encoding="utf-8").strip().split("\n\n")
    results: dict[str, dict[str, str]] = {}
    for block in blocks:
        text, *lines = block.split("\n")
        pairs = (line.split(": ", 1) for line in lines)
        results[json.loads(text)] = {label: value for labels, value in pairs for label in labels.split()}
    for seed in range(SEEDED_TABLES):
        results.setdefault(seeded_table(seed), {})

    blocks = [introduction]
    for text, by_label in results.items():
        for argument in sys.argv[1:]:
            label, programs = argument.split("=", 1)
            by_label[label] = imported(programs, text)
        by_value: dict[str, list[str]] = {}
        for label, value in sorted(by_label.items()):
            by_value.setdefault(value, []).append(label)
        lines = [f"  {' '.join(labels)}: {value}" for value, labels in by_value.items()]
        blocks.append("\n".join([json.dumps(text, ensure_ascii=False), *lines]))
    FILE.write_text("\n\n".join(blocks) + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
