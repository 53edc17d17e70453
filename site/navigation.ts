// The sidebar follows from docs/README.md: a group for each heading, with the pages that its list names.
import { contents, introduction, type Language } from '../scripts/docs/addresses.ts'
import type { Library } from './library.ts'
import { type Document, sectionsOf } from './markdown.ts'
import { texts } from './texts.ts'

export interface Item {
  readonly file: string
  readonly label: string
}

export interface Group {
  readonly title: string
  readonly items: readonly Item[]
}

export function navigationOf(library: Library, language: Language): Group[] {
  const english = groupsOf(library, library.document(contents, 'en'))
  // The English index decides what is listed. A translation that lags behind only lends its words.
  const translated = groupsOf(library, library.document(contents, language))
  const labels = new Map(translated.flatMap(({ items }) => items.map(({ file, label }) => [file, label])))
  const groups = english.map(({ title, items }) => ({
    title:
      translated.find((group) => group.items.some(({ file }) => file === items[0]?.file))?.title ?? title,
    items: items.map(({ file, label }) => ({ file, label: labels.get(file) ?? label })),
  }))
  const text = texts[language]
  const start = [
    { file: introduction, label: text.introduction },
    ...(groups[0]?.items ?? []),
    { file: contents, label: text.allPages },
  ]
  return [{ title: text.start, items: start }, ...groups.slice(1)]
}

function groupsOf(library: Library, index: Document): Group[] {
  const listed = new Set([introduction])
  return sectionsOf(index)
    .map(({ heading, entries }) => ({
      title: heading.text,
      items: entries
        .flatMap(({ links }) => links)
        .flatMap(({ href, text }) => {
          const file = /^[a-z]+:/.test(href) ? undefined : library.follow(index.file, href)?.file
          if (file === undefined || listed.has(file)) return []
          listed.add(file)
          return [{ file, label: text }]
        }),
    }))
    .filter(({ items }) => items.length > 0)
}
