// Finds the posts in archives of this and of other networks. The server reads the items of their documents, and answers with
// posts and the paths of their files (docs/developers/archives.md).

import { members } from "./archive_files.js";
import { Refused, call } from "./api.js";

const DOCUMENT_BYTES = 100 * 1024 * 1024;
const ITEMS_MAX = 200; // in one request
const BATCH_LETTERS = 250000;
const PATH_MAX = 1000;
const WHOLE = "."; // the document is the only item
const UNKNOWN_AUDIENCE = "unknown_audience"; // a note
const BAD_ITEMS = [400, 413, 422];
const ITEM_LETTERS = 400000; // with fields that are only wanted
const HIDDEN = /(^|\/)\.[^/]*$/; // files that systems add to folders
const LISTS = /block|mut(e|ing)|\.csv$/i; // people miss these most
const ACTOR = /(^|\/)(actor|account)\.json$/;
const INSTAGRAM_PROFILE = /^(?!(.*\/)?threads\/[^/]*$)(.*\/)?personal_information\.(json|html)$/;
// The documents on which the audience of posts depends. cli/user/import_plan.py has the same table, and explains it.
const AUDIENCE_FILES = [
  { posts: /(^|\/)(posts\/[0-9]+|data\/(albums|highlights|pinned))\.json$/, limits: /(^|\/)data\/(blocks|account_settings)\.json$/, privacy: /(^|\/)heliograph\.json$/ },
  { posts: /(^|\/)(outbox|(pixelfed|api)-statuses)[^/]*\.json$/, limits: ACTOR, privacy: ACTOR, onlyFollowers: true },
  { posts: /(^|\/)media\.json$/, privacy: /(^|\/)profile\.json$/ },
  { posts: /(^|\/)posts\.json$/, limits: /(^|\/)(stories|archived_posts|other_content)(_[0-9]+)?\.json$/, privacy: INSTAGRAM_PROFILE },
  { posts: /^/, privacy: INSTAGRAM_PROFILE },
];

/** All posts of these archives by their keys, with what was left out, people, the profile, settings and collections. */
export async function readPlan(files, visibility, signal) {
  const { documents, fetches, restores, comment_audiences, other_services: others = {} } = await call("GET", "/v1/imports/documents", { signal });
  const plan = { posts: new Map(), byFile: new Map(), skipped: [], people: [], profile: {}, settings: new Set(), changes: new Map(), collections: [], fetches };
  const options = { ...(visibility && { visibility }), ...(restores && { restores }), comment_audiences }; // older nodes refuse what they do not announce
  const answers = [];
  const damaged = [];
  const read = new Set(); // the paths of documents with items, and of damaged ones
  const paths = [];
  const hasItems = []; // for the path of each document; a profile in HTML counts only if its table is complete
  const knowsPrivacy = {}; // of the account, by its network
  for (const file of files) {
    for await (const member of members(file)) {
      signal.throwIfAborted();
      const fitting = documents.filter((one) => new RegExp(one.pattern).test(member.name));
      plan.otherService ??= Object.keys(others).find((name) => new RegExp(others[name]).test(member.name));
      paths.push(member.name);
      if (!fitting.length) continue;
      const first = answers.length;
      for (const [document, items] of await listsOf(member, fitting)) {
        if (!items) damaged.push(member.name);
        if (items?.length !== 0) read.add(member.name);
        hasItems.push([member.name, items?.length && (!document.is_text || items.at(-1).includes("</table"))]);
        for (const batch of batches(items ?? [])) answers.push(...(await planned(member.name, document, batch, options, signal)));
      }
      answers.push(...withOldestAlbumFirst(answers.splice(first)));
      const isStated = answers.slice(first).some((answer) => answer.states_privacy);
      for (const { privacy_of: network } of fitting) if (network) knowsPrivacy[network] = (knowsPrivacy[network] ?? true) && isStated;
    }
  }
  plan.skipped.push(...damaged.map((name) => ({ name, reason: "unreadable" })));
  for (const { if_known: wider, ...answer } of answers) {
    const isDamaged = wider?.unless_damaged && damaged.some((name) => new RegExp(wider.unless_damaged).test(name));
    if (wider && knowsPrivacy[wider.privacy_of] && !isDamaged) Object.assign(answer, wider);
    else if (wider?.collections.length) plan.unknownAudience = true;
    if (!visibility && (answer.posts?.length || answer.collections?.length)) checkAudience(plan, answer, { damaged, hasItems, restores });
    add(plan, answer);
  }
  for (const post of plan.posts.values()) if (plan.changes.has(post.source_id)) Object.assign(post.choices, plan.changes.get(post.source_id));
  plan.unusedFiles = unusedFiles(plan, paths.filter((path) => !read.has(path)));
  return plan;
}

/** Joins the batches of a document. The node reverses the albums of each, and finds namesakes only there. */
function withOldestAlbumFirst(answers) {
  if (!answers.some(({ collections }) => collections?.some(({ kind }) => kind === "album"))) return answers;
  answers.reverse();
  countNamesakes(answers.flatMap(({ collections }) => collections ?? []));
  countNamesakes(answers.flatMap(({ if_known: wider }) => wider?.collections ?? []));
  return answers;
}

/** The rule is that of `albums` in node/features/imports/formats/heliograph.py. */
function countNamesakes(albums) {
  const older = new Map(); // the photos of the albums with a title
  for (const album of albums) {
    const photos = album.items.map(({ post, number = 0 }) => `${post} ${number}`);
    const titled = older.get(album.title) ?? [];
    // Nodes refuse fields that they do not know.
    if ("namesakes" in album) album.namesakes = titled.filter((other) => !photos.length || photos.some((photo) => other.has(photo))).length;
    older.set(album.title, [...titled, new Set(photos)]);
  }
}

/** Those of the paths that no post needs. */
function unusedFiles({ posts, profile }, paths) {
  const nameOf = (path) => path.slice(path.lastIndexOf("/") + 1);
  const wanted = [...posts.values()].flatMap(({ files, guest_photos: guests = [] }) => [...files, ...guests, ...files.flatMap(({ captions = [] }) => captions)]);
  const used = new Set([profile.picture, ...wanted].filter(Boolean).map(({ path }) => nameOf(path)));
  return paths.filter((path) => !used.has(nameOf(path)) && !HIDDEN.test(path)).sort((one, other) => LISTS.test(other) - LISTS.test(one));
}

/** Makes drafts if a document that limits the audience is damaged, or is missing and the node cannot notice that. */
function checkAudience(plan, answer, { damaged, hasItems, restores }) {
  const { limits, privacy, onlyFollowers } = AUDIENCE_FILES.find(({ posts }) => posts.test(answer.path));
  const isDamaged = damaged.some((name) => limits?.test(name));
  const isOlder = !("states_privacy" in answer);
  const profiles = hasItems.filter(([name]) => privacy.test(name));
  plan.olderNode ||= isOlder;
  if (isOlder && !restores) makeDrafts(answer, ["draft"]); // such a node does not read whether the account was private
  else if (isDamaged || (isOlder && !(profiles.length && profiles.every(([, has]) => has)))) {
    plan.unknownAudience ||= answer.collections?.length > 0;
    makeDrafts(answer, ["draft", UNKNOWN_AUDIENCE], onlyFollowers && !isDamaged);
  }
}

function makeDrafts(answer, notes, onlyFollowers) {
  for (const post of answer.posts.filter(({ audience }) => !onlyFollowers || audience === "followers")) {
    Object.assign(post, { draft: true, draft_without_audience: false, publish_at: null, notes: [...new Set([...post.notes, ...notes])] });
  }
  answer.collections = answer.collections?.filter(({ kind }) => kind === "album").map((album) => ({ ...album, audience: "me" }));
}

/** Pairs of a document and its items; null instead of items if they cannot be read. */
async function listsOf(member, documents) {
  if (member.size > DOCUMENT_BYTES) return [[documents[0], null]];
  const text = decoded(await (await member.blob()).arrayBuffer());
  if (documents[0].is_text) return documents.map((one) => [one, one.separator ? text.split(one.separator).slice(1) : text.split(/\r\n?|\n/)]);
  let whole = null;
  try {
    // The server refuses the character NUL everywhere.
    whole = JSON.parse(text, text.includes("\\u0000") ? (_, value) => (typeof value === "string" ? value.replaceAll("\0", "") : value) : undefined);
  } catch {
    return [[documents[0], null]];
  }
  return documents.map((one) => {
    const singles = one.singles ?? [one.single]; // nodes of older releases only have the latter
    const isSingle = !one.list && singles.some((name) => name && whole?.[name] !== undefined);
    const found = one.list === WHOLE || isSingle ? [whole] : one.list ? whole?.[one.list] : whole;
    if (!Array.isArray(found)) return [one, []];
    const items = one.within ? found.flatMap((item) => item?.[one.within] ?? [item]) : found;
    return [one, items.map((item) => shortened(item, one))];
  });
}

/** Text in UTF-8, or as editors and spreadsheets for Windows save it. */
function decoded(bytes) {
  const [first, second] = new Uint8Array(bytes, 0, Math.min(2, bytes.byteLength));
  if (first === 0xff && second === 0xfe) return new TextDecoder("utf-16le").decode(bytes);
  if (first === 0xfe && second === 0xff) return new TextDecoder("utf-16be").decode(bytes);
  try {
    return new TextDecoder("utf-8", { fatal: true }).decode(bytes);
  } catch {
    return new TextDecoder("windows-1252").decode(bytes);
  }
}

/** Long fields are left out if the server does not need them, or if the item would be too large with them. */
function shortened(item, { unused, wanted }) {
  const kept = without(item, unused.filter((name) => !wanted.includes(name)));
  return wanted.length && JSON.stringify(kept).length > ITEM_LETTERS ? without(item, unused) : kept;
}

function without(item, unused) {
  if (!unused.length || !item) return item;
  return Object.fromEntries(Object.entries(item).filter(([name]) => !unused.includes(name)));
}

function* batches(items) {
  let [batch, letters] = [[], 0];
  for (const item of items) {
    const size = JSON.stringify(item).length;
    if (batch.length && (batch.length >= ITEMS_MAX || letters + size > BATCH_LETTERS)) {
      yield batch;
      [batch, letters] = [[], 0];
    }
    batch.push(item);
    letters += size;
  }
  if (batch.length) yield batch;
}

/** The server's plans for these items. If it refuses them, each is sent alone. */
async function planned(path, document, items, options, signal) {
  const body = { path: path.slice(-PATH_MAX), list: document.list, items, ...options };
  try {
    return [{ ...(await call("POST", "/v1/imports/plan", { body, signal })), path }];
  } catch (error) {
    if (!(error instanceof Refused) || !BAD_ITEMS.includes(error.status)) throw error;
    if (items.length === 1) return [{ skipped: [{ name: path, reason: "unreadable" }] }];
    const answers = [];
    for (const item of items) answers.push(...(await planned(path, document, [item], options, signal)));
    return answers;
  }
}

function add(plan, { posts = [], skipped, people = [], collections = [], settings = [], changes = [], profile }) {
  for (const post of posts) addPost(plan, post);
  plan.unknownAudience ||= posts.some(({ notes, post_id }) => notes.includes(UNKNOWN_AUDIENCE) && !post_id);
  plan.skipped.push(...skipped);
  plan.people.push(...people);
  plan.collections.push(...collections);
  for (const chosen of settings) plan.settings.add(JSON.stringify(chosen));
  for (const { source_id, choices } of changes) plan.changes.set(source_id, { ...plan.changes.get(source_id), ...choices });
  for (const [name, value] of Object.entries(profile ?? {})) plan.profile[name] ||= value;
}

/** An archive may describe a post in several documents, not all of them with its texts. If one hides it, it stays hidden. */
function addPost({ posts, byFile }, post) {
  post.draft &&= !post.draft_without_audience;
  let known = posts.get(post.key);
  if (post.has_own_files) {
    known ??= post.files.map(({ path }) => byFile.get(path)).find(Boolean);
    for (const { path } of post.files) if (!byFile.has(path)) byFile.set(path, known ?? post);
  }
  if (!known) {
    posts.set(post.key, post);
    return;
  }
  if (!known.caption && post.caption) Object.assign(known, { caption: post.caption, name: post.name });
  known.location ||= post.location;
  if (post.draft && !known.draft) Object.assign(known, { draft: true, notes: [...known.notes, "draft", ...post.notes.filter((note) => note === UNKNOWN_AUDIENCE)] });
}
