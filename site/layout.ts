// The frame of every page: head, top bar, sidebar, outline and search dialog.
import { html, raw } from 'hono/html'
import { apiFolder, guide, home, introduction } from '../scripts/docs/addresses.ts'
import type { Heading } from './markdown.ts'
import type { Place } from './place.ts'
import { texts } from './texts.ts'

export type Html = ReturnType<typeof html>

export interface Content {
  readonly kind: 'landing' | 'article' | 'source'
  readonly title: string
  readonly body: Html
  readonly headings?: readonly Heading[]
}

const icons = {
  menu: 'M4 6h16M4 12h16M4 18h16',
  search: 'M17 10.5a6.5 6.5 0 1 1-13 0 6.5 6.5 0 0 1 13 0M15.2 15.2 20 20',
  moon: 'M20 14.5A8.3 8.3 0 0 1 9.5 4 8.3 8.3 0 1 0 20 14.5z',
}

const icon = (name: keyof typeof icons) =>
  html`<svg viewBox="0 0 24 24" aria-hidden="true"><path d="${icons[name]}"/></svg>`

export function layout(place: Place, { kind, title, body, headings = [] }: Content): string {
  const { text } = place
  const hasDiagrams = String(body).includes('<figure class="diagram">')
  return String(html`<!doctype html>
<html lang="${place.edition.language}">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="description" content="${text.tagline}">
<title>${title.startsWith('Althing') ? title : `${title} | Althing`}</title>
<link rel="icon" href="${place.asset('icon.svg')}">
<link rel="stylesheet" href="${place.asset('site.css')}">
<script src="${place.asset('theme.js')}"></script>
<script src="${place.asset('page.js')}" defer></script>
${kind === 'source' && html`<script src="${place.asset('source.js')}" defer></script>`}
${hasDiagrams && ['mermaid.js', 'diagrams.js'].map((name) => html`<script src="${place.asset(name)}" defer></script>`)}
</head>
<body class="${kind}">
<a class="skip" href="#_content">${text.skip}</a>
${topBar(place)}
<div class="frame">
${sidebar(place, kind === 'source' ? 1 : Infinity)}
<main id="_content">${body}${kind === 'article' && neighbours(place)}</main>
${outline(place, headings)}
</div>
${searchDialog(place)}
</body>
</html>
`)
}

function topBar(place: Place): Html {
  const { text } = place
  const other = place.edition.language === 'en' ? 'zh-CN' : 'en'
  return html`<header class="top">
<button class="tool menu" type="button" aria-label="${text.menu}" aria-expanded="false" aria-controls="_sidebar">${icon('menu')}</button>
<a class="brand" href="${place.linkTo(home)}"><img src="${place.asset('icon.svg')}" alt="" width="28" height="28">Althing</a>
<button class="tool open-search" type="button" aria-label="${text.search}" aria-keyshortcuts="Control+K /">${icon('search')}<span>${text.search}</span><kbd>Ctrl K</kbd></button>
<nav aria-label="${text.start}">
<a href="${place.linkTo(introduction)}">${text.documentation}</a>
<a href="${place.linkTo(guide)}">${text.guide}</a>
<a href="${place.linkTo('docs/reference/api.md')}">${text.reference}</a>
<a href="${place.rewrite('', 'bench/README.md')}">${text.benchmarks}</a>
</nav>
<a class="tool language" lang="${other}" hreflang="${other}" href="${place.linkTo(place.file, other)}">${texts[other].name}</a>
<button class="tool theme" type="button" aria-label="${text.darkMode}">${icon('moon')}</button>
</header>`
}

function sidebar(place: Place, maxGroups: number): Html {
  const current = place.file.startsWith(apiFolder) ? 'docs/reference/api.md' : place.file
  const groups = place.edition.navigation.slice(0, maxGroups).map(({ title, items }, index) => {
    const isOpen = index === 0 || items.some(({ file }) => file === current)
    const links = items.map(
      ({ file, label }) =>
        html`<a href="${place.linkTo(file)}"${file === current && raw(' aria-current="page"')}>${label}</a>`,
    )
    return html`<details${isOpen && ' open'}><summary>${title}</summary>${links}</details>`
  })
  return html`<nav class="sidebar" id="_sidebar" aria-label="${place.text.documentation}">${groups}</nav>`
}

function outline({ text }: Place, headings: readonly Heading[]): Html | false {
  const links = headings
    .filter(({ level }) => level === 2 || level === 3)
    .map(({ id, level, text: title }) => html`<a class="level-${level}" href="#${id}">${title}</a>`)
  return (
    links.length > 0 &&
    html`<details class="outline"><summary>${text.outline}</summary><nav aria-label="${text.outline}">${links}</nav></details>`
  )
}

function neighbours(place: Place): Html | false {
  const items = place.edition.navigation.flatMap((group) => group.items)
  const index = items.findIndex(({ file }) => file === place.file)
  const link = (rel: string, word: string, at: number) => {
    const item = items[at]
    return (
      item && html`<a rel="${rel}" href="${place.linkTo(item.file)}"><small>${word}</small>${item.label}</a>`
    )
  }
  const { previous, next } = place.text
  return (
    index >= 0 &&
    html`<footer class="neighbours">${link('prev', previous, index - 1)}${link('next', next, index + 1)}</footer>`
  )
}

function searchDialog(place: Place): Html {
  const { text } = place
  return html`<dialog class="search" aria-label="${text.search}" data-index="${place.asset(`search-${place.edition.language}.js`)}"
 data-loading="${text.searching}" data-nothing="${text.nothingFound}" data-failed="${text.searchFailed}">
<div class="field">${icon('search')}<input type="text" role="combobox" aria-expanded="true" aria-controls="_results" aria-label="${text.search}"
 placeholder="${text.searchHint}" maxlength="100" autocomplete="off" autocapitalize="off" spellcheck="false" enterkeyhint="go">
<button class="tool" type="button">${text.close}</button></div>
<div class="results" id="_results" role="listbox" aria-label="${text.search}"></div>
<p role="status"></p>
<footer>${text.searchKeys}</footer>
</dialog>`
}
