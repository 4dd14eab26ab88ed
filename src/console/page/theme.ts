/** Light or dark theme: follows the browser's preference until the user chooses one. */

const root = document.documentElement;

/** Applies the theme. Runs before the page has a body, so that the page is never painted in the wrong theme. */
export function initTheme(): void {
  const dark = matchMedia('(prefers-color-scheme: dark)');
  const apply = (): void => {
    root.dataset['theme'] = localStorage.getItem('theme') ?? (dark.matches ? 'dark' : 'light');
  };
  dark.addEventListener('change', apply);
  apply();
}

export function toggleTheme(): void {
  root.dataset['theme'] = root.dataset['theme'] === 'dark' ? 'light' : 'dark';
  localStorage.setItem('theme', root.dataset['theme']);
}

/** Calls `listener` after each theme change. Returns an unsubscribe function. */
export function onThemeChange(listener: () => void): () => void {
  const observer = new MutationObserver(listener);
  observer.observe(root, { attributeFilter: ['data-theme'] });
  return () => observer.disconnect();
}
