// @ts-check
// The form of a contest: organisers choose the deadline in their own time zone.

import { useLocalTimes } from "./local_times.js";

useLocalTimes(/** @type {HTMLFormElement} */ (document.querySelector(".contest-form")));
