// ESLint's rules for `.ci/new-code`, which installs these packages.
'use strict';

const js = require('@eslint/js');
const globals = require('globals');

const STATUS_PAGE = 'src/**';

module.exports = [
  // The caller chooses the files, also scripts without an extension.
  { ...js.configs.recommended, files: [() => true] },
  { files: [STATUS_PAGE], languageOptions: { globals: globals.browser } },
  { ignores: [STATUS_PAGE], languageOptions: { globals: globals.node } },
  // Tests hand functions to a browser.
  { files: ['tests/**'], languageOptions: { globals: globals.browser } },
];
