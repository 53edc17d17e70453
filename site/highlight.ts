// Colours for code. Runs in the build for pages, and in the browser for source files, of which there are hundreds.
import hljs from 'highlight.js/lib/core'
import bash from 'highlight.js/lib/languages/bash'
import dockerfile from 'highlight.js/lib/languages/dockerfile'
import ini from 'highlight.js/lib/languages/ini'
import json from 'highlight.js/lib/languages/json'
import python from 'highlight.js/lib/languages/python'
import typescript from 'highlight.js/lib/languages/typescript'
import yaml from 'highlight.js/lib/languages/yaml'

const highlighter = hljs.newInstance()
for (const [name, grammar] of Object.entries({ bash, dockerfile, ini, json, python, typescript, yaml }))
  highlighter.registerLanguage(name, grammar)
highlighter.registerLanguage('plain', () => ({ contains: [] }))
highlighter.registerAliases(['js', 'mjs'], { languageName: 'typescript' })
highlighter.registerAliases('service', { languageName: 'ini' })

/** HTML. Code in an unknown language is only escaped. */
export function highlight(code: string, language: string): string {
  const known = highlighter.getLanguage(language) === undefined ? 'plain' : language
  return highlighter.highlight(code, { language: known, ignoreIllegals: true }).value
}
