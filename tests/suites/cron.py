"""Prints random cron schedules with their starts in 2027, one per line, as ZONE;SCHEDULE;UNIX_TIME...

croniter supplies the local times, and Python's zoneinfo converts them. Two rules of Vixie cron are applied on top, because
croniter has its own: how the two day fields combine, and what happens when the clocks change.
"""
import random
import sys
from datetime import datetime, timedelta, timezone
from itertools import pairwise, product
from zoneinfo import ZoneInfo

from croniter import CroniterBadDateError, croniter

# These change their clocks at 02:00, at midnight, by half an hour, by two hours, for Ramadan, or not at all.
ZONES = ["UTC", "Europe/Berlin", "America/New_York", "America/Santiago", "America/Havana", "Australia/Lord_Howe",
         "Antarctica/Troll", "Africa/Casablanca", "Asia/Kathmandu", "Pacific/Chatham"]
MONTHS = "jan feb mar apr may jun jul aug sep oct nov dec".split()
WEEKDAYS = "sun mon tue wed thu fri sat".split()
SHORTCUTS = ["@yearly", "@annually", "@monthly", "@weekly", "@daily", "@midnight", "@hourly"]
FIRST, LAST = (datetime(year, 1, 1, tzinfo=timezone.utc).timestamp() for year in (2027, 2028))
# Denser schedules take croniter too long.
STARTS_MAX = 9000


def field(first, last, star_chance, names=()):
    def value(number):
        has_name = number - first < len(names) and random.random() < 0.3
        return names[number - first] if has_name else str(number)

    def item():
        low, high = sorted(random.sample(range(first, last + 1), 2))
        span = f"{value(low)}-{value(high)}"
        return random.choice([value(low), value(high), span, f"{span}/{random.randint(2, 9)}"])

    if random.random() < star_chance:
        return random.choice(["*", "*", f"*/{random.randint(2, last)}"])
    return ",".join(item() for _ in range(random.choice([1, 1, 2, 3])))


def random_schedule():
    # The clocks change at night.
    hours = random.choice([field(0, 23, 0.3), field(0, 3, 0), "2"])
    minutes = random.choice([field(0, 59, 0.3), str(random.randrange(60)), "0", "*/20"])
    return " ".join([minutes, hours, field(1, 31, 0.7), field(1, 12, 0.7, MONTHS), field(0, 7, 0.6, WEEKDAYS)])


def local_times(schedule):
    """Returns None if the schedule has too many starts."""
    fields = schedule.split()
    is_either_day = len(fields) == 5 and "*" not in (fields[2][0], fields[4][0])
    parts = [schedule]
    if is_either_day:
        parts = [" ".join(fields[:index] + ["*"] + fields[index + 1:]) for index in (2, 4)]
    times = set()
    # Some versions of croniter skip 1 March when they search from February, so search each month separately.
    months = [datetime(2026 + month // 12, month % 12 + 1, 1) for month in range(11, 26)]
    for part, (first, end) in product(parts, pairwise(months)):
        starts = croniter(part, first - timedelta(seconds=1), day_or=False)
        try:
            while (start := starts.get_next(datetime)) < end:
                times.add(start)
        except CroniterBadDateError:
            pass
        if len(times) > STARTS_MAX:
            return None
    return times


def instants(local, zone):
    """Returns the Unix times at which the zone's clocks show this time: none, one or two."""
    candidates = {int(local.replace(tzinfo=zone, fold=fold).timestamp()) for fold in (0, 1)}
    return sorted(at for at in candidates if datetime.fromtimestamp(at, zone).replace(tzinfo=None) == local)


def starts(schedule, times, zone):
    follows_clock = schedule == "@hourly" or any(field[0] == "*" for field in schedule.split()[:2])
    found = set()
    for local in times:
        if follows_clock:
            found.update(instants(local, zone))
            continue
        while not instants(local, zone):
            local += timedelta(minutes=1)
        found.add(instants(local, zone)[0])
    return sorted(at for at in found if FIRST < at < LAST)


def main():
    random.seed(1)
    for schedule in SHORTCUTS + [random_schedule() for _ in range(int(sys.argv[1]))]:
        if times := local_times(schedule):
            for name in random.sample(ZONES, 3):
                print(name, schedule, " ".join(map(str, starts(schedule, times, ZoneInfo(name)))), sep=";")


if __name__ == "__main__":
    main()
