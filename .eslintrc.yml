# In the format of ESLint 6, which Debian 12 has.
root: true
env: { browser: true, es6: true }
parserOptions: { ecmaVersion: 2022, sourceType: module }
extends: eslint:recommended
rules:
  # It reports every assignment to a property after an await; ESLint 7 no longer recommends it.
  require-atomic-updates: "off"
