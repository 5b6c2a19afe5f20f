"""A Celery task that retries later instead of waiting for its permit. docs/guides/limit-calls.md runs it."""

import random
import time

import semserver
from celery import Celery

app = Celery(broker="redis://localhost:6379")


def write_report(customer, report):
    time.sleep(30)  # stands for your export


@app.task(bind=True, max_retries=None)
def export(self, customer, report):
    try:
        with semserver.permit("exports", group=customer, wait=0):
            write_report(customer, report)
    except (semserver.NoPermitError, semserver.UnavailableError):
        # A random delay keeps the jobs from returning all at once.
        raise self.retry(countdown=random.uniform(1, 5))
