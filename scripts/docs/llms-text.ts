// llms.txt, the manual's index for coding assistants. It has the starter's rules, and the first sentence of each page that the package ships.
import { isPacked, withoutOmittedLinks } from './omitted-links.mjs'
import { contents, introduction } from './addresses.ts'
import { navigationOf } from './navigation.ts'
import type { Repository } from './repository.ts'

export const llmsFile = 'llms.txt'
const rulesFile = 'apps/starter/AGENTS.md'

export function llmsText(repository: Repository): string {
  const isShipped = shippedBy(repository)
  const sections = navigationOf(repository, 'en').map(({ title, items }) => {
    const lines = items
      .filter(({ file }) => isShipped(file) && file !== contents)
      .map(({ file, label }) => [`- [${label}](${file})`, ...summaryOf(repository.read(file))].join(': '))
    return `## ${title}\n\n${lines.join('\n')}`
  })
  // The format allows headings only above lists of links.
  const rules = repository.read(rulesFile).replace(/^[^]*?(?=^## )/m, '')
  const parts = [
    '# Althing',
    `> ${summaryOf(repository.read(introduction)).join('')}`,
    'Read the guide of a block before you use it. The links are relative to this file.',
    rules.replaceAll(/^## (.*)/gm, '**$1**').trimEnd(),
    ...sections,
  ]
  return `${parts.join('\n\n')}\n`
}

/** llms.txt, and the pages and examples that it leads to, by their paths in the site. */
export function filesForAssistants(repository: Repository): Map<string, string> {
  const isShipped = shippedBy(repository)
  const docs = repository.filesBelow('docs').filter((file) => /\.(md|ts)$/.test(file) && isShipped(file))
  const files = new Set([introduction, 'CHANGELOG.md', ...docs])
  const textOf = (file: string) =>
    file.endsWith('.md')
      ? withoutOmittedLinks(file, repository.read(file).replaceAll(/^!\[.*\n/gm, ''), (to) => files.has(to))
      : repository.read(file)
  return new Map([
    [llmsFile, llmsText(repository)],
    ...[...files].map((file) => [file, textOf(file)] as const),
  ])
}

function shippedBy(repository: Repository): (file: string) => boolean {
  const { files } = JSON.parse(repository.read('package.json')) as { files: readonly string[] }
  return (file) => isPacked(files, file)
}

/** The page's first sentence, unless it only leads to code or to another page. */
function summaryOf(page: string): string[] {
  const [, opening = ''] = page.replaceAll(/^<!--.*\n+/gm, '').split('\n\n')
  const text = opening.replaceAll(/\[([^\]]*)\]\([^)]*\)/g, '$1')
  const sentence = /^(?![#|-]|```|Start with)\S.*?\.(?= |$)/.exec(text)?.[0]
  return sentence === undefined ? [] : [sentence]
}
