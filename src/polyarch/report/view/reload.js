// A service worker that lets the live page be reloaded after its server has ended.  The page has left its recording in
// the tab's session storage, so nothing of it outlives the tab.

const RESTORE = `<!doctype html><meta charset="utf-8"><script>
document.write(sessionStorage.getItem(location.pathname) ?? "<p>This run has ended, and its recording was not saved.");
</script>`;

addEventListener("install", () => skipWaiting());
addEventListener("fetch", (event) => {
  if (event.request.mode !== "navigate") return;
  event.respondWith(fetch(event.request).catch(() => new Response(RESTORE, { headers: { "Content-Type": "text/html" } })));
});
