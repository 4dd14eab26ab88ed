/** Light or dark: what the browser says, until the user chooses. */

const dark = matchMedia('(prefers-color-scheme: dark)');
const root = document.documentElement;

export function initTheme(): void {
  const chosen = localStorage.getItem('theme');
  if (chosen !== null) root.dataset['theme'] = chosen;
}

export function toggleTheme(): void {
  const isDark = root.dataset['theme'] === undefined ? dark.matches : root.dataset['theme'] === 'dark';
  root.dataset['theme'] = isDark ? 'light' : 'dark';
  localStorage.setItem('theme', root.dataset['theme']);
}

/** Calls `listener` after each change of the colours. Returns a function that ends this. */
export function onThemeChange(listener: () => void): () => void {
  const observer = new MutationObserver(listener);
  observer.observe(root, { attributeFilter: ['data-theme'] });
  dark.addEventListener('change', listener);
  return () => {
    observer.disconnect();
    dark.removeEventListener('change', listener);
  };
}
