// What the search looks through: the text below each heading.
import { addressOf } from './addresses.ts'
import type { Passage } from './passage-index.ts'
import { textOf } from './markdown.ts'
import type { Edition } from './place.ts'

export function passagesOf({ library, language }: Edition): Passage[] {
  return [...library.files]
    .filter((file) => file.endsWith('.md') && !library.repository.read(file).startsWith('Moved to ['))
    .flatMap((file) => {
      const { tokens, headings, title } = library.document(file, language)
      const parts: string[][] = []
      for (const [index, token] of tokens.entries()) {
        if (token.type === 'heading_open') parts.push([])
        else if (tokens[index - 1]?.type !== 'heading_open')
          parts.at(-1)?.push(token.type === 'inline' ? textOf(token.children) : token.content)
      }
      // Readers of a translation know many blocks by their English names.
      const english = library.document(file, 'en').title
      return headings.map(({ id, text }, index) => ({
        address: `${addressOf(file, language)}${index === 0 ? '' : `#${id}`}`,
        page: title,
        name: index === 0 ? `${title} ${english === title ? '' : english}` : '',
        heading: index === 0 ? '' : text,
        text: (parts[index] ?? []).join(' ').replaceAll(/\s+/g, ' ').trim(),
      }))
    })
}
