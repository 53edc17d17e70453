import { readdirSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { root } from './tree.mjs'

const readText = (file) => readFileSync(path.join(root, file), 'utf8')

const header = '| guarantee | condition | shown by |\n| --- | --- | --- |\n'

/** The table under `## Guarantees` of a page in docs/, as it stands there; undefined if the page has no such section. */
function tableOf(page) {
  const section = readText(`docs/${page}`).split('\n## Guarantees\n\n')[1]
  if (section === undefined) return undefined
  if (!section.startsWith(header))
    throw new Error(`docs/${page}: "## Guarantees" must begin with the table ${header.split('\n')[0]}`)
  return section.split('\n\n')[0]?.trimEnd()
}

/** The pages with guarantees, in the order in which docs/README.md lists them. */
function guaranteeTables() {
  const listed = [...readText('docs/README.md').matchAll(/\]\(((?:blocks|engines)\/[\w-]+\.md)\)/g)]
  const pages = new Set([...listed.map(([, page]) => page), 'security.md'])
  for (const folder of ['blocks', 'engines'])
    for (const file of readdirSync(path.join(root, 'docs', folder))) pages.add(`${folder}/${file}`)
  return [...pages].flatMap((page) => {
    const table = tableOf(page)
    const title = /^# (.+)$/m.exec(readText(`docs/${page}`))?.[1] ?? page
    return table === undefined ? [] : [{ page, title, table }]
  })
}

/** docs/guarantees.md: the tables of all pages. Links start from docs/, and tests become links. */
export function guaranteesPage() {
  const sections = guaranteeTables().map(({ page, title, table }) => {
    const moved = table.replaceAll(/\]\((?![a-z]+:)([^)#]*)([^)]*)\)/g, (_, file, anchor) => {
      const target = file === '' ? page : path.posix.join(path.posix.dirname(page), file)
      return `](${target}${anchor})`
    })
    const titled = moved.replace(header, '| | | |\n| --- | --- | --- |\n')
    const linked = titled.replaceAll(
      /`([^`]+\/([^`/]+))`: .+ \|$/gm,
      (_, file, name) => `[${name}](../${file}) |`,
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
