"""Runs that read the results for which they have waited, and the cancel of a chain."""

import uuid

import pytest
from background import fan_in, flaky, gather, span, spread

pytestmark = pytest.mark.usefixtures("shop_cluster")


def test_a_run_reads_typed_results_in_order():
    batch = uuid.uuid4()
    one, large = (span.options(batch=batch).queue(n) for n in (1, 600_000))
    for after, want in [
        (one, ["1:1"]),
        ([], []),
        ([large, one.id, one], ["600000:600000", "1:1", "1:1"]),
        ([one] * 100 + [uuid.UUID(one.id).hex.upper()], ["1:1"] * 101),
        (batch, ["1:1", "600000:600000"]),
    ]:
        assert gather.options(after=after).queue().result() == want


def test_a_run_reads_a_tree_as_a_whole_or_by_ids():
    last = gather.options(after_tree=spread.queue(3))
    assert last.queue().result() == last.queue(by_id=True).result() == ["0:0", "1:1", "2:2"]


def test_a_job_lends_its_worker_to_its_fan_in():
    assert fan_in.queue().result() == ["2:2", "1:1"]


def test_an_error_handler_gets_the_error_of_an_earlier_step():
    second = span.options(after=[span.queue(1), flaky.options(retries=0).queue(1, "declared")]).queue(1)
    assert gather.options(after=second, after_any=True).queue().result() == ["Declared"]


def test_a_canceled_chain_can_be_retried_step_by_step():
    first = span.options(delay="1h").queue(1)
    second = gather.options(after=[first, first]).queue()
    handler = gather.options(after=second, after_any=True).queue()
    assert second.cancel("Stop", chain=True).descendants == 2
    assert {(run.wait().state, run.wait().reason) for run in (first, second, handler)} == {("canceled", "Stop")}
    assert handler.retry().result() == ["Canceled"]
    first.retry().result()
    assert second.retry().result() == ["1:1", "1:1"]


def test_a_retry_reads_the_batch_or_tree_of_its_original():
    batch = uuid.uuid4()
    span.options(batch=batch).queue(0)
    for last in gather.options(after=batch), gather.options(after_tree=spread.queue(1)):
        run = last.queue()
        assert run.result() == run.retry().result() == ["0:0"]


@pytest.mark.parametrize("option", ["unique", "key", "id"])
def test_a_step_reads_a_run_that_its_batch_shares(option):
    batch, same = uuid.uuid4(), span.options(delay="2s", **{option: str(uuid.uuid4())})
    assert same.queue(1).id == same.options(batch=batch).queue(1).id
    span.options(batch=batch).queue(2)
    assert gather.options(after=batch).queue().result() == ["1:1", "2:2"]


def test_a_generator_is_no_list():
    with pytest.raises(TypeError, match="a list of them"):
        gather.options(after=iter([]))
