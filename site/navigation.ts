// The sidebar follows from docs/README.md: a group for each heading, with the pages that its table or list names.
import { contents, introduction, type Language } from './addresses.ts'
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
  const english = groupsOf(library, library.document(contents, 'en'), language)
  // The English index decides what is listed. A translation that lags behind only lends its words.
  const translated = groupsOf(library, library.document(contents, language), language)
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
  return [{ title: text.start, items: start }, ...groups.slice(1).filter(({ items }) => items.length > 0)]
}

function groupsOf(library: Library, index: Document, language: Language): Group[] {
  const listed = new Set([introduction])
  return sectionsOf(index).map(({ heading, entries }) => ({
    title: heading.text,
    items: entries.flatMap(({ text, links }) =>
      links.flatMap((link, position) => {
        const file = /^[a-z]+:/.test(link.href) ? undefined : library.follow(index.file, link.href)?.file
        if (file === undefined || listed.has(file)) return []
        listed.add(file)
        // Only the first link of a row names its page. The others are words of a sentence.
        const isName = (position === 0 && text.includes(link.text)) || !file.endsWith('.md')
        const page = isName ? undefined : library.document(file, language)
        const lacksTranslation = index.file !== contents && page?.file === file
        return [{ file, label: page === undefined || lacksTranslation ? link.text : page.title }]
      }),
    ),
  }))
}
