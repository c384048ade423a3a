"""The actor of the Python worker in docs/python. README.md says what an actor does."""

import itertools
import json
import math
import os
import queue
import sys
import threading
import time
from typing import Any

from worker import Job, JobError, Snooze, Stopped, Worker

Instruction = dict[str, Any]
HALF_CHARACTER = "\udce9"

output = threading.Lock()
effect_ids = itertools.count(1)
waiting: dict[int, queue.SimpleQueue[list[Instruction]]] = {}


def emit(**line: object) -> None:
    with output:
        print(json.dumps(line), flush=True)


def run_script(job: Job, script: list[Instruction]) -> object:
    values = [run_instruction(job, instruction) for instruction in script]
    return values[-1] if values else None


def run_instruction(job: Job, instruction: Instruction) -> object:
    match instruction:
        case {"value": value}:
            return value
        case {"list": script}:
            return [run_instruction(job, each) for each in script]
        case {"text": length}:
            return "x" * length
        case {"odd": which}:
            return math.nan if which == "nan" else "caf" + HALF_CHARACTER
        case {"effect": name}:
            return run_script(job, await_effect(job, name, deaf=instruction.get("deaf", False)))
        case {"try": script}:
            try:
                return run_script(job, script)
            except (JobError, Stopped) as error:
                return {"codes": [error.code] if isinstance(error, JobError) and error.code else [], "mayHaveRun": False}
        case {"block": path}:
            while not os.path.exists(path):
                time.sleep(0.01)
            return None
        case {"fail": text}:
            raise JobError(
                text + (HALF_CHARACTER if instruction.get("half") else ""),
                code=instruction.get("code"),
                final=instruction.get("final", False),
                retry_after=instruction["after"] / 1000 if "after" in instruction else None,
            )
        case {"snooze": milliseconds}:
            raise Snooze(milliseconds / 1000)
        case {"bug": text}:
            raise TypeError(text)
    raise NotImplementedError(instruction)


def await_effect(job: Job, name: str, *, deaf: bool) -> list[Instruction]:
    effect_id = next(effect_ids)
    resumed = waiting[effect_id] = queue.SimpleQueue()
    emit(effect=name, id=effect_id, attempt=job.attempt, key=job.key)
    while deaf or not job.stop_reason:
        try:
            return resumed.get(timeout=0.02)
        except queue.Empty:
            continue
    emit(interrupted=job.stop_reason, id=effect_id)
    raise Stopped(job.stop_reason)


def read_commands() -> None:
    # At its exit, Python would wait for a thread that is reading sys.stdin itself.
    with open(sys.stdin.fileno(), encoding="utf-8") as lines:
        for line in lines:
            command = json.loads(line)
            waiting.pop(command["id"]).put(command["script"])
    os._exit(0)


emit(lacks=["client", "flows", "steps", "logs", "codecs", "heartbeat-timeout"])
threading.Thread(target=read_commands, daemon=True).start()
Worker(
    {"script": run_script},
    queues=[os.environ["ACTOR_QUEUE"]],
    slots=int(os.environ["ACTOR_SLOTS"]),
    stop_timeout=int(os.environ["ACTOR_STOP_MS"]) / 1000,
).run()
