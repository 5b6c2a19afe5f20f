import pytest
from fleet import Fleet


@pytest.fixture(scope="session")
def processes(tmp_path_factory):
    with Fleet(tmp_path_factory.mktemp("fleet")) as fleet:
        print("logs:", fleet.directory)
        fleet.start()
        yield fleet


@pytest.fixture
def fleet(processes):
    """After every test, check that the limit held and that no call, permit or waiter is left."""
    processes.stats("DELETE")
    yield processes
    processes.disconnect()
    processes.expect()
    assert processes.stats()["rejected"] == 0
