// Puts the alert runbook beside the console, so that an alert's link needs no other host.
import { readFileSync } from 'node:fs'
import path from 'node:path'
import MarkdownIt from 'markdown-it'
import type { Plugin } from 'vite'

const folder = 'docs/operations'
const head = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<link rel="icon" href="../../icon.svg">
<title>Alert runbook | Althing</title>
<style>
body { max-width: 44em; margin: auto; padding: 1em; font: 16px/1.6 system-ui, sans-serif; overflow-wrap: anywhere }
h2 { margin-top: 2em; font-size: 1.15em; scroll-margin: 1em }
:target { background: Mark; color: MarkText }
</style>
`

export function runbookPage(): Plugin {
  return {
    name: 'runbook-page',
    generateBundle() {
      const text = readFileSync(new URL(`../${folder}/runbook.md`, import.meta.url), 'utf8')
      const body = new MarkdownIt()
        .render(text)
        .replaceAll(/<h2>(\w+)/g, (_, name: string) => `<h2 id="${name.toLowerCase()}">${name}`)
        // Nodes serve no other page of the manual, so links become paths in the package.
        .replaceAll(
          /<a href="(?!#|https?:)(.*?)">(.*?)<\/a>/g,
          (_, link: string, words: string) => `${words} (<code>${path.posix.join(folder, link)}</code>)`,
        )
      this.emitFile({ type: 'asset', fileName: `${folder}/runbook.html`, source: head + body })
    },
  }
}
