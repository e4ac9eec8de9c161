// Restores the scroll position after Back and Reload. The browser cannot, because pages get their content later.

const patience = 10_000; // Milliseconds for which the content may take to arrive.

// keepScroll notes the position in the entry of the history, and returns to the one that it has.
export function keepScroll() {
  history.scrollRestoration = 'manual';
  const top = history.state?.top ?? 0;
  const growth = new ResizeObserver(() => scrollTo(0, top));
  let isRestoring = top > 0;
  const stop = () => {
    isRestoring = false;
    growth.disconnect();
  };
  if (isRestoring) growth.observe(document.body);
  setTimeout(stop, patience);
  for (const type of ['wheel', 'keydown', 'pointerdown']) addEventListener(type, stop, { once: true, passive: true });

  let timer;
  const save = () => isRestoring || history.replaceState({ top: scrollY }, '');
  addEventListener('scroll', () => {
    clearTimeout(timer);
    timer = setTimeout(save, 300); // Browsers limit how often the history may change.
  }, { passive: true });
  addEventListener('click', save, { capture: true });
}
