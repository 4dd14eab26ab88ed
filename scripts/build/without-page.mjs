/** An esbuild plugin that skips building the web console's page, for bundles that do not serve it. */
export const withoutPage = {
  name: 'without-page',
  setup(b) {
    b.onResolve({ filter: /\/page\.html$/ }, ({ path }) => ({ path, namespace: 'none' }));
    b.onLoad({ filter: /.*/, namespace: 'none' }, () => ({ contents: '', loader: 'text' }));
  },
};
