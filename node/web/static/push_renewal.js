// Subscribes again if the browser has lost the push subscription of a device on which notifications are on.
// Browsers drop subscriptions when storage is cleared or a push service expires them, and most send no event.

import { STORED } from "./addresses.js";
import { call } from "./api.js";
import { recall, retain } from "./device.js";
import { me } from "./dom.js";
import { language } from "./words.js";

const WANTED = `${STORED}push`; // the user and the endpoint that the server knows; null while it is off

export const remember = (subscription) => retain(localStorage, WANTED, subscription && { user: me.id, endpoint: subscription.toJSON().endpoint });

/** Have the server send push messages to this subscription. */
export async function announce(subscription) {
  await call("PUT", "/v1/push/subscription", { body: { ...subscription.toJSON(), language } });
  remember(subscription);
}

export async function renew() {
  const wanted = recall(localStorage, WANTED);
  if (wanted && wanted.user !== me.id) return;
  const { pushManager } = await navigator.serviceWorker.ready;
  const present = await pushManager.getSubscription();
  if (present && present.endpoint === wanted?.endpoint) return;
  if (!wanted && recall(sessionStorage, WANTED)) return; // the server was asked already
  const { public_key: key, devices } = await call("GET", "/v1/push");
  retain(sessionStorage, WANTED, true);
  if (!wanted && !devices.some((device) => device.current)) return;
  await announce(present ?? (await pushManager.subscribe({ userVisibleOnly: true, applicationServerKey: key })));
}
