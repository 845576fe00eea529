"""A pytest plugin for the suite `moto`. It cleans up between tests, as moto's own server would, and writes the results to $RESULTS_FILE."""
import json
import os
import pathlib

import boto3
import pytest

SESSION = boto3.session.Session()
SQS, SNS = (SESSION.client(service, endpoint_url=os.environ["TEST_SERVER_MODE_ENDPOINT"]) for service in ("sqs", "sns"))
RESULTS = {}


@pytest.fixture
def account_id():
    return "123456789012"


@pytest.fixture(autouse=True)
def delete_topics_and_queues():
    yield
    while topics := SNS.list_topics()["Topics"]:
        for topic in topics:
            SNS.delete_topic(TopicArn=topic["TopicArn"])
    for url in SQS.list_queues().get("QueueUrls", []):
        SQS.delete_queue(QueueUrl=url)


def pytest_runtest_logreport(report):
    """A test has a report for its setup, its call and its teardown."""
    if report.when == "call" or not report.passed:
        path, _, name = report.nodeid.partition("::")
        RESULTS[report.nodeid] = {"name": report.nodeid, "service": pathlib.Path(path).parent.name.removeprefix("test_"),
                                  "function": name.partition("[")[0], "outcome": report.outcome, "is_verified": "aws_verified" in report.keywords}


def pytest_sessionfinish():
    pathlib.Path(os.environ["RESULTS_FILE"]).write_text(json.dumps(list(RESULTS.values())), encoding="utf-8")
