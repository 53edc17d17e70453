// What the search looks through: the text below each heading.
import type { Token } from 'markdown-it'
import { addressOf, apiFolder } from '../scripts/docs/addresses.ts'
import type { Passage } from './passage-index.ts'
import { textOf } from './markdown.ts'
import type { Edition } from './place.ts'

export function passagesOf({ library, language }: Edition): Passage[] {
  return [...library.files]
    .filter((file) => file.endsWith('.md'))
    .flatMap((file) => {
      const { tokens, headings, title } = library.document(file, language)
      const parts: string[][] = []
      for (const [index, token] of tokens.entries()) {
        if (token.type === 'heading_open') parts.push([])
        else if (tokens[index - 1]?.type !== 'heading_open')
          parts.at(-1)?.push(file.startsWith(apiFolder) ? apiWordsOf(token) : wordsOf(token))
      }
      // Readers of a translation know many blocks by their English names.
      const english = library.document(file, 'en').title
      return headings.map(({ id, text }, index) => ({
        address: `${addressOf(file, language)}${index === 0 ? '' : `#${id}`}`,
        page: title,
        isGuide: /^docs\/(start|guides|operations|engines)\//.test(file),
        name: index === 0 ? `${title} ${english === title ? '' : english}` : '',
        heading: index === 0 ? '' : text,
        text: (parts[index] ?? []).join(' ').replaceAll(/\s+/g, ' ').trim(),
      }))
    })
}

function wordsOf(token: Token): string {
  if (token.info === 'mermaid') return ''
  return token.type === 'inline' ? textOf(token.children) : token.content
}

/** Only the names of members. With signatures and comments, the API would be most of the index. */
function apiWordsOf({ content }: Token): string {
  return /^\*\*([\w ]+)\??\*\* `/.exec(content)?.[1] ?? ''
}
