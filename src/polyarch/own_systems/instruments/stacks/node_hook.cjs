// Loaded into the user's programs with --require. It does nothing until SIGURG; see asking.py.
// Node.js has no stack while it waits, so each write to a server remembers the lines that led to it.
"use strict";

const POLL_MS = 20; // a held call must be released before its caller times out
const DEPTH = 100; // an ORM puts dozens of frames between the project and the socket
// A socket serves many calls, so its callbacks must not inherit the line that opened it.
const STEPS = new Set(["PROMISE", "TickObject", "Microtask", "Immediate", "Timeout"]);
const folder = process.env.POLYARCH_STACKS;
const mapUrls = new Map(), maps = new Map(); // by the path of a script
const plainLoader = require.extensions && require.extensions[".js"];

function quietly(work) {
  try {
    return work();
  } catch (error) {
    return undefined; // the program must go on
  }
}

function callSites() {
  const prepare = Error.prepareStackTrace, limit = Error.stackTraceLimit;
  try {
    Error.prepareStackTrace = (error, sites) => sites;
    Error.stackTraceLimit = DEPTH;
    return new Error().stack;
  } finally {
    Error.prepareStackTrace = prepare;
    Error.stackTraceLimit = limit;
  }
}

function ownFrames(isPromise) {
  const sites = callSites().filter((site) => /^(\/|file:)/.test(site.getFileName()) && site.getFileName() !== __filename);
  // An async function creates its own promise in its header, which makes no call.
  if (isPromise && sites.length && sites[0].getLineNumber() === sites[0].getEnclosingLineNumber()) sites.shift();
  const own = sites.filter((site) => !site.getFileName().includes("/node_modules/"));
  return {
    isDirect: own.some((site) => !site.isAsync()),
    frames: own.map((site) => [site.getFileName(), site.getLineNumber(), site.getFunctionName() || "", site.getColumnNumber()]),
  };
}

function crc32(bytes) {
  let sum = -1;
  for (const byte of bytes) {
    sum ^= byte;
    for (let bit = 0; bit < 8; bit++) sum = sum & 1 ? (sum >>> 1) ^ 0xedb88320 : sum >>> 1;
  }
  return ~sum >>> 0;
}

function pathOf(name) {
  return name.startsWith("file:") ? require("url").fileURLToPath(name) : name;
}

// Only the debugger knows the source maps of scripts that a loader such as ts-node has compiled.
function listScripts() {
  const session = new (require("inspector").Session)();
  session.connect();
  session.on("Debugger.scriptParsed", ({ params }) => quietly(() => mapUrls.set(pathOf(params.url), params.sourceMapURL)));
  session.post("Debugger.enable");
  session.disconnect();
}

function readMap(path) {
  if (!mapUrls.has(path)) listScripts();
  if (!mapUrls.get(path)) return undefined;
  const { pathToFileURL } = require("url"), url = new URL(mapUrls.get(path), pathToFileURL(path));
  const isInline = url.protocol === "data:";
  const text = isInline ? Buffer.from(url.pathname.split(",").pop(), "base64") : require("fs").readFileSync(url);
  const payload = JSON.parse(text);
  return { payload, base: isInline ? pathToFileURL(path) : url, entries: new (require("module").SourceMap)(payload) };
}

// The frame in the source from which its script was compiled. Null: it is in a bundled library.
function original(path, frame) {
  if (!maps.has(path)) maps.set(path, quietly(() => readMap(path)));
  if (!maps.get(path)) return undefined;
  const fs = require("fs"), { payload, base, entries } = maps.get(path);
  const entry = entries.findEntry(frame[1] - 1, frame[3] - 1), name = entry.originalSource;
  if (entry.generatedLine !== frame[1] - 1 || !name || name.includes("node_modules/")) return null;
  const root = payload.sourceRoot ? payload.sourceRoot.replace(/\/?$/, "/") : "";
  const source = decodeURIComponent(new URL(root + name, base).pathname);
  const embedded = (payload.sourcesContent || [])[payload.sources.indexOf(name)];
  const content = embedded ? Buffer.from(embedded) : quietly(() => fs.readFileSync(source));
  if (!embedded && content && fs.statSync(source).mtimeMs > fs.statSync(path).mtimeMs) return null; // a stale build
  return [source, entry.originalLine + 1, frame[2], content ? crc32(content) : null];
}

function described(frame) {
  const path = pathOf(frame[0]), mapped = original(path, frame);
  if (mapped !== undefined) return mapped;
  // Code that is compiled as it is loaded has other line numbers than its file.
  const hasLoader = /--(experimental-)?loader|--import/.test(`${process.execArgv} ${process.env.NODE_OPTIONS}`);
  if (!/\.[cm]?js$/.test(path) || hasLoader || require.extensions[".js"] !== plainLoader) return undefined;
  return [path, frame[1], frame[2], crc32(require("fs").readFileSync(path))];
}

function recordWrites() {
  const hooks = require("async_hooks"), socket = require("net").Socket.prototype;
  const origins = new WeakMap(), writes = new Map(), write = socket.write;
  function origin(isPromise) {
    const own = ownFrames(isPromise), inherited = origins.get(hooks.executionAsyncResource()) || [];
    return own.isDirect || !inherited.length ? own.frames : inherited;
  }
  function init(id, type, trigger, resource) {
    if (STEPS.has(type)) quietly(() => origins.set(resource, origin(type === "PROMISE")));
  }
  hooks.createHook({ init }).enable();
  socket.write = function () {
    quietly(() => {
      if (!this.server && (this.connecting || this.remotePort)) {
        writes.set(this, { frames: origin(false), bytesRead: this.bytesRead });
      }
    });
    return write.apply(this, arguments);
  };
  return writes;
}

function answer(writes) {
  const fs = require("fs"), own = `${folder}/${process.pid}`;
  if (!fs.existsSync(`${own}.ready`)) fs.writeFileSync(`${own}.ready`, "");
  if (!fs.existsSync(`${own}.asked`)) return;
  writes.forEach((write, socket) => {
    if (socket.destroyed || socket.bytesRead !== write.bytesRead) writes.delete(socket);
  });
  const stacks = Array.from(writes.values(), (write) => ({
    frames: write.frames.map((frame) => quietly(() => described(frame))).filter(Boolean),
    is_write: true,
  }));
  fs.writeFileSync(`${own}.json`, `${JSON.stringify(stacks)}\n`);
  fs.renameSync(`${own}.asked`, `${own}.ready`);
}

function wake() {
  const writes = recordWrites();
  setInterval(() => quietly(() => answer(writes)), POLL_MS).unref();
}

quietly(() => process.once("SIGURG", () => quietly(wake)));
