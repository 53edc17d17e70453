import { readdirSync } from 'node:fs'
import path from 'node:path'
import { readText, root } from './source-tree.ts'

export interface Guarantee {
  readonly page: string
  readonly guarantee: string
  readonly condition: string
  readonly file: string
  readonly title: string
}

const header = '| guarantee | condition | shown by |\n| --- | --- | --- |\n'

/** The table under `## Guarantees` of a page in docs/, as it stands there; undefined if the page has no such section. */
function tableOf(page: string): string | undefined {
  const section = readText(`docs/${page}`).split('\n## Guarantees\n\n')[1]
  if (section === undefined) return undefined
  if (!section.startsWith(header))
    throw new Error(`docs/${page}: "## Guarantees" must begin with the table ${header.split('\n')[0]}`)
  return section.split('\n\n')[0]?.trimEnd()
}

export function guaranteesIn(page: string, table: string): Guarantee[] {
  return table
    .slice(header.length)
    .split('\n')
    .map((line) => {
      const match = /^\| (.+?) \| (?:(.*?) )?\| `([^`]+)`: (.+) \|$/.exec(line)
      if (match === null)
        throw new Error(`docs/${page}: not of the form "| ... | ... | \`file\`: title |": ${line}`)
      const [, guarantee = '', condition = '', file = '', title = ''] = match
      return { page, guarantee, condition, file, title }
    })
}

/** The pages with guarantees, in the order in which docs/README.md lists them. */
export function guaranteeTables(): { page: string; title: string; table: string }[] {
  const listed = [...readText('docs/README.md').matchAll(/\]\(((?:blocks|engines)\/[\w-]+\.md)\)/g)]
  const pages = new Set([...listed.map(([, page]) => page as string), 'security.md'])
  for (const folder of ['blocks', 'engines'])
    for (const file of readdirSync(path.join(root, 'docs', folder))) pages.add(`${folder}/${file}`)
  return [...pages].flatMap((page) => {
    const table = tableOf(page)
    const title = /^# (.+)$/m.exec(readText(`docs/${page}`))?.[1] ?? page
    return table === undefined ? [] : [{ page, title, table }]
  })
}

/** docs/guarantees.md: the tables of all pages. Links start from docs/, and tests become links. */
export function guaranteesPage(): string {
  const sections = guaranteeTables().map(({ page, title, table }) => {
    const moved = table.replaceAll(/\]\((?![a-z]+:)([^)#]*)([^)]*)\)/g, (_, file: string, anchor: string) => {
      const target = file === '' ? page : path.posix.join(path.posix.dirname(page), file)
      return `](${target}${anchor})`
    })
    const titled = moved.replace(header, '| | | |\n| --- | --- | --- |\n')
    const linked = titled.replaceAll(
      /`([^`]+\/([^`/]+))`: .+ \|$/gm,
      (_, file: string, name: string) => `[${name}](../${file}) |`,
    )
    return `## [${title}](${page})\n\n${linked}\n`
  })
  const head = [
    '# Guarantees',
    'What Althing promises, under which condition, and the test that shows it. Without a condition it always holds.',
    'To change a table, edit the linked page and run `npm run fix`.',
  ]
  return `${head.join('\n\n')}\n\n${sections.join('\n')}`
}
