'use strict';

const js = require('@eslint/js');

const markup = ['innerHTML', 'outerHTML', 'insertAdjacentHTML', 'setHTMLUnsafe', 'srcdoc'];

module.exports = [
  js.configs.recommended,
  { ignores: ['proxy/console/vendor'] },
  {
    rules: {
      // The type checker knows the globals, and reports undefined names.
      'no-undef': 'off',
      eqeqeq: 'error',
      'no-eval': 'error',
      'no-restricted-properties': ['error', ...markup.map((property) => ({ property, message: 'Names must stay text.' }))],
    },
  },
];
