import js from '@eslint/js';
import ts from 'typescript-eslint';

export default [
  js.configs.recommended,
  ...ts.configs.recommendedTypeChecked.map((config) => ({ ...config, files: ['src/*.ts'] })),
  { files: ['src/*.ts'], languageOptions: { parserOptions: { projectService: true } } },
  { files: ['test/*.js'], rules: { 'no-undef': 'off' } }, // the tests use Node's globals
];
