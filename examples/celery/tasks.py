"""A Celery task that retries later instead of waiting for its permit. docs/guides/limit-calls.md runs it."""

import random
import time

from celery import Celery, Task

import semserver

app = Celery(broker="redis://localhost:6379")


def write_report(customer: str, report: int) -> None:
    time.sleep(30)  # stands for your export


@app.task(bind=True, max_retries=None)  # type: ignore[untyped-decorator]
def export(self: Task, customer: str, report: int) -> None:
    try:
        with semserver.permit("exports", group=customer, wait=0):
            write_report(customer, report)
    except (semserver.NoPermitError, semserver.UnavailableError) as error:
        # A random delay keeps the jobs from returning all at once.
        raise self.retry(countdown=random.uniform(1, 5)) from error
