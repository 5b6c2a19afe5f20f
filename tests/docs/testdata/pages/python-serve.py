"""Serves the app of an example, with work that reports the permits, and with a route that hangs."""

import importlib
import sys

import names
import uvicorn
from fastapi import Depends

example = importlib.import_module(sys.argv[1])
example.stream_model = names.stream_model
if hasattr(example, "llm_permit"):
    example.app.get("/hang", dependencies=[Depends(example.llm_permit)])(names.hang)
uvicorn.run(example.app)
