// The page of an organiser: the seats that nobody can book are chosen like those that people book.

import { SeatPlan } from "./seat_plan.js";

const table = document.querySelector(".plan");
if (table) new SeatPlan(table, Infinity, () => {});
