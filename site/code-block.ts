// A block of code with its colours, its copy button, and a mark on each name whose type is known.
import type { Token } from 'markdown-it'
import type { Hover } from '../scripts/docs/example-types.ts'
import { highlight } from './highlight.ts'
import { markdown } from './markdown.ts'
import type { Texts } from './texts.ts'

const { escapeHtml } = markdown.utils

export function isExample(token: Token): boolean {
  return token.type === 'fence' && ['ts', 'typescript'].includes(token.info.trim())
}

/** Indented code names no language. Its first word gives it away, and output gets no colours. */
export function languageOf(token: Token): string {
  if (token.type === 'fence') return token.info.trim()
  if (/^(await|const|import|export (const|default|function)|for (await )?\(|althing\.)/.test(token.content))
    return 'ts'
  return /^(npx|npm|node|althing|curl|etcdctl|export|openssl|docker|helm|kubectl|sudo|cd) /.test(
    token.content,
  )
    ? 'sh'
    : ''
}

export function codeBlock(code: string, language: string, hovers: readonly Hover[], text: Texts): string {
  const tips = new Map<string, number>()
  const opening = ({ signature, documentation, kind }: Hover) => {
    const tip = JSON.stringify([signature, documentation])
    if (!tips.has(tip)) tips.set(tip, tips.size)
    return `<span class="typed ${kind}" data-tip="${tips.get(tip)}">`
  }
  const marked = mark(highlight(code.trimEnd(), language), hovers, opening)
  const templates = [...tips.keys()].map((tip) => template(...(JSON.parse(tip) as [string, string])))
  const label = escapeHtml(hovers.length > 0 ? text.exampleKeys : text.code)
  return `<div class="code" data-language="${escapeHtml(language)}"><pre tabindex="0" role="group" aria-label="${label}"><code>${marked}</code></pre><button class="copy" type="button" data-copied="${text.copied}">${text.copy}</button>${templates.join('')}</div>\n`
}

function template(signature: string, documentation: string): string {
  // Comments link to the pages of other projects, or to nothing: only their words are kept.
  const words = markdown.renderInline(documentation).replaceAll(/<\/?a\b[^>]*>/g, '')
  return `<template><pre>${highlight(signature, 'ts')}</pre>${words === '' ? '' : `<p>${words}</p>`}</template>`
}

/** Wraps ranges of the code in highlighted HTML. A name never spans a tag, and an entity stands for one character. */
function mark(html: string, hovers: readonly Hover[], opening: (hover: Hover) => string): string {
  if (hovers.length === 0) return html
  const starts = new Map(hovers.map((hover) => [hover.start, hover]))
  const ends = new Set(hovers.map(({ end }) => end))
  let offset = 0
  return html.replaceAll(/<[^>]+>|&[#\w]+;|[^]/g, (piece) => {
    if (piece.startsWith('<')) return piece
    const hover = starts.get(offset++)
    return `${hover === undefined ? '' : opening(hover)}${piece}${ends.has(offset) ? '</span>' : ''}`
  })
}
