"""Web Push in a browser test: Chromium cannot reach its maker's push service here, so a service of the test
(`tests/push_service.py`) takes its place.

    device = use_push_service(page.context, service)   # before the user turns notifications on
    message = device.wait_for(lambda one: one["tag"] == "follow")
    deliver(page, message)                              # as the browser does with a decrypted message
    assert shown(page) == ["bob started following you"]
"""

import json

from tests.upgrade.other_servers import eventually

SUBSCRIBE = """{
    const plain = %s;
    const unsubscribe = () => delete sessionStorage.subscribed;
    const subscription = { endpoint: plain.endpoint, toJSON: () => plain, unsubscribe };
    PushManager.prototype.subscribe = async ({ applicationServerKey }) => {
        if (!applicationServerKey) throw new TypeError("without the key of the site");
        sessionStorage.subscribed = subscription.endpoint;
        return subscription;
    };
    PushManager.prototype.getSubscription = async () =>
        sessionStorage.subscribed === subscription.endpoint ? subscription : null;
}"""
# Chromium forgets a notification if the list is read while it appears, so `shown` cannot be used to wait.
WATCH = """() => {
    self.lastShown = null;
    registration.showNotification = async (title, options) => {
        await ServiceWorkerRegistration.prototype.showNotification.call(registration, title, options);
        self.lastShown = options.tag;
    };
}"""


def use_push_service(context, service):
    """Have the pages of a browser context subscribe at the service. Returns the device there."""
    device = service.new_device()
    context.grant_permissions(["notifications"])
    context.add_init_script(SUBSCRIBE % json.dumps(device.subscription))
    return device


def deliver(page, message):
    """Give a decrypted message to the service worker of the page."""
    tools = page.context.new_cdp_session(page)
    found = []
    tools.on("ServiceWorker.workerRegistrationUpdated", lambda event: found.extend(event["registrations"]))
    page.evaluate("async () => (await navigator.serviceWorker.ready).active.state")
    tools.send("ServiceWorker.enable")
    while not found:
        page.wait_for_timeout(20)
    origin = page.evaluate("location.origin")
    registration = next(one for one in found if one["scopeURL"].startswith(origin) and not one["isDeleted"])
    (worker,) = page.context.service_workers
    worker.evaluate(WATCH)
    tools.send(
        "ServiceWorker.deliverPushMessage",
        {"origin": origin, "registrationId": registration["registrationId"], "data": json.dumps(message)},
    )
    eventually(lambda: worker.evaluate("self.lastShown") == message["tag"])
    tools.detach()


def shown(page, field="title"):
    """The titles, or another field, of the notifications that the browser shows."""
    return page.evaluate(
        """async (field) => {
            const shown = await (await navigator.serviceWorker.ready).getNotifications();
            return shown.map((one) => one[field]);
        }""",
        field,
    )
