import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig } from 'vite';

const node = process.env.GRANARY_CONSOLE_NODE ?? 'http://127.0.0.1:7080';

export default defineConfig(({ command }) => ({
  // Relative URLs let a proxy mount the node under a path.
  base: command === 'build' ? './' : '/ui/',
  plugins: [svelte()],
  server: { proxy: { '/granary.': node, '/v1/': node }, fs: { allow: ['.', '../examples/apps'] } },
  build: {
    outDir: '../gateway/console/assets',
    emptyOutDir: true,
    target: ['chrome123', 'firefox124', 'safari17.5'],
    modulePreload: false,
    chunkSizeWarningLimit: 700, // the console is one file on purpose
    license: { fileName: 'licenses.txt' },
    // Fixed names exist on every node during a rolling upgrade. Browsers revalidate them by ETag.
    rolldownOptions: { output: { entryFileNames: 'console.js', assetFileNames: 'console[extname]' } },
  },
}));
