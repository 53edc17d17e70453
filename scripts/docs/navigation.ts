// The manual's table of contents follows from docs/README.md: a group for each heading, with the pages that its list names.
import path from 'node:path'
import { contents, introduction, type Language, originalOf, translationOf } from './addresses.ts'
import type { Repository } from './repository.ts'

export interface Group {
  readonly title: string
  readonly items: readonly { readonly file: string; readonly label: string }[]
}

const ownLabels = {
  en: { introduction: 'Introduction', contents: 'All pages' },
  'zh-CN': { introduction: '简介', contents: '全部页面' },
}

export function navigationOf(repository: Repository, language: Language): Group[] {
  // The English index decides what is listed. A translation that lags behind only lends its words.
  const twin = language === 'en' ? undefined : repository.find(translationOf(contents) as string)
  const translated = twin === undefined ? [] : groupsOf(repository, twin)
  const labels = new Map(translated.flatMap(({ items }) => items.map(({ file, label }) => [file, label])))
  const first = { file: introduction, label: ownLabels[language].introduction }
  const last = { file: contents, label: ownLabels[language].contents }
  return groupsOf(repository, contents).map(({ title, items }, index) => {
    const labelled = items.map(({ file, label }) => ({ file, label: labels.get(file) ?? label }))
    const sameGroup = translated.find((group) => group.items.some(({ file }) => file === items[0]?.file))
    return { title: sameGroup?.title ?? title, items: index === 0 ? [first, ...labelled, last] : labelled }
  })
}

function groupsOf(repository: Repository, index: string): Group[] {
  const [, ...sections] = repository.read(index).split(/^## /m)
  return sections
    .map((section) => ({
      title: section.slice(0, section.indexOf('\n')),
      items: [...section.matchAll(/^- \[(.+?)\]\(([^:#)]+)[#)]/gm)].map(([, label = '', link = '']) => {
        const file = path.posix.join(path.posix.dirname(index), link)
        return { file: originalOf(repository.find(file) ?? file), label }
      }),
    }))
    .filter(({ items }) => items.length > 0)
}
