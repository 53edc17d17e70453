// Reads a page as the repository's host shows it. HTML in a page stays text, and only comments are hidden.
import MarkdownIt, { type StateBlock, type Token } from 'markdown-it'

export interface Heading {
  readonly level: number
  readonly text: string
  readonly id: string
  /** In a translation, links may name the English anchor (`id`) or this one. */
  readonly ownId: string
}

export interface Document {
  readonly file: string
  readonly title: string
  readonly tokens: Token[]
  readonly headings: readonly Heading[]
}

export const markdown = new MarkdownIt()
markdown.block.ruler.before('table', 'comment', skipComment, { alt: ['paragraph', 'blockquote'] })

function skipComment(state: StateBlock, line: number, _end: number, isProbe: boolean): boolean {
  if (!/^<!--.*-->\s*$/.test(state.src.slice(state.bMarks[line], state.eMarks[line]))) return false
  if (!isProbe) state.line = line + 1
  return true
}

/** A translation takes the anchors of its original, so a link leads to the same section in each language. */
export function parse(file: string, text: string, original?: Document): Document {
  const tokens = markdown.parse(text, {})
  const own = headingsOf(tokens)
  const twins = original?.headings.length === own.length ? original.headings : own
  const headings = own.map((heading, index) => ({ ...heading, id: twins[index]?.id ?? heading.id }))
  return { file, tokens, headings, title: headings[0]?.text ?? file }
}

export function textOf(tokens: readonly Token[] | null | undefined): string {
  return (tokens ?? []).map((token) => (token.type.endsWith('break') ? ' ' : token.content)).join('')
}

function headingsOf(tokens: readonly Token[]): Heading[] {
  const uses = new Map<string, number>()
  return tokens.flatMap((token, index) => {
    if (token.type !== 'heading_open') return []
    const text = textOf(tokens[index + 1]?.children)
    const anchor = text
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .trim()
      .replaceAll(/\s/g, '-')
    const before = uses.get(anchor) ?? 0
    uses.set(anchor, before + 1)
    const id = before === 0 ? anchor : `${anchor}-${before}`
    return [{ level: Number(token.tag.slice(1)), text, id, ownId: id }]
  })
}

export interface Link {
  readonly text: string
  readonly href: string
}

/** A row of a table or an item of a list that has links. */
export interface Entry {
  /** Of the first cell. */
  readonly text: string
  readonly links: readonly Link[]
}

export interface Section {
  readonly heading: Heading
  readonly entries: Entry[]
}

export function sectionsOf({ tokens, headings }: Document): Section[] {
  const sections: Section[] = []
  let cells: Token[] | undefined
  for (const token of tokens) {
    const heading = token.type === 'heading_open' ? headings[sections.length] : undefined
    if (heading !== undefined) sections.push({ heading, entries: [] })
    if (token.type === 'tr_open' || token.type === 'list_item_open') cells = []
    if (token.type === 'inline') cells?.push(token)
    if (token.type !== 'tr_close' && token.type !== 'list_item_close') continue
    const links = (cells ?? []).flatMap((cell) => linksIn(cell.children ?? []))
    if (links.length > 0) sections.at(-1)?.entries.push({ text: textOf(cells?.[0]?.children), links })
    cells = undefined
  }
  return sections
}

function linksIn(tokens: readonly Token[]): Link[] {
  return tokens.flatMap((token, start) => {
    if (token.type !== 'link_open') return []
    const end = tokens.findIndex(({ type }, index) => index > start && type === 'link_close')
    return [{ text: textOf(tokens.slice(start, end)), href: String(token.attrGet('href')) }]
  })
}
