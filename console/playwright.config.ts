import { defineConfig } from '@playwright/test';
import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const directories = process.env.PATH?.split(delimiter) ?? [];
// The headless shell has the same engine, and opens pages faster.
const browsers = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome'].flatMap((name) =>
  directories.map((d) => join(d, name)),
);

export default defineConfig({
  testDir: 'tests',
  outputDir: '../build/console/results',
  workers: 1, // the tests share one cluster
  reporter: 'list',
  forbidOnly: true,
  // Tests wait for conditions. The limits only end a hang, also on a busy machine.
  timeout: 240_000,
  expect: { timeout: 60_000 },
  maxFailures: 3,
  use: {
    actionTimeout: 60_000,
    viewport: { width: 1360, height: 860 },
    screenshot: 'only-on-failure',
    ignoreHTTPSErrors: true,
    launchOptions: {
      executablePath: process.env.CHROMIUM ?? browsers.find(existsSync),
      // Names under .test stand for sites that resolve to the node. Nothing else is looked up.
      args: ['--disable-gpu', '--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
    },
  },
});
