import re
import unittest
from datetime import datetime
from pathlib import Path
from unittest.mock import Mock


def actions_of_the_checkout_guide(*verdicts):
    guide = Path(__file__).parents[3].joinpath("docs/guides/checkout.md").read_text()
    code = re.search("## Releasing a held order.*?```python\n(.*?)```", guide, re.DOTALL)[1]
    granary, shop = Mock(), Mock()
    messages = [Mock(json=Mock(return_value={"id": "a", **verdict})) for verdict in verdicts]
    granary.Client().consume.return_value = messages
    exec(code, {"granary": granary, "datetime": datetime, "cancel": shop.cancel, "release": shop.release})  # noqa: S102
    return [name for name, _, _ in shop.mock_calls]


class Verdicts(unittest.TestCase):
    def test_the_checkout_guide_ignores_an_overtaken_verdict(self):
        genuine = {"value": False, "time": "2026-03-04T10:00:00Z"}
        fraud = {"value": True, "time": "2026-03-04T10:00:00.500Z"}
        dismissal = {"dismissed": True, "time": "2026-03-04T10:00:01Z"}
        self.assertEqual(actions_of_the_checkout_guide(fraud, genuine, dismissal), ["cancel"])
        self.assertEqual(actions_of_the_checkout_guide(dismissal, genuine, fraud), ["release", "release", "cancel"])
