import { existsSync, readdirSync } from 'node:fs'
import path from 'node:path'
import { expect, test } from 'vitest'
import { filesBelow, readText, root } from './architecture/source-tree.ts'

const pages = [
  'README.md',
  'README.zh-CN.md',
  'CHANGELOG.md',
  'CONTRIBUTING.md',
  'bench/README.md',
  ...(readdirSync(path.join(root, 'docs'), { recursive: true }) as string[])
    .filter((file) => file.endsWith('.md'))
    .map((file) => `docs/${file.replaceAll('\\', '/')}`),
]

/** As the sites that show these pages make it of a heading. */
function anchorOf(heading: string): string {
  return heading
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .trim()
    .replaceAll(/\s/g, '-')
}

function anchorsIn(page: string): Set<string> {
  const text = readText(page).replaceAll(/```[\s\S]*?```/g, '')
  return new Set([...text.matchAll(/^#+ (.+)$/gm)].map(([, heading]) => anchorOf(heading as string)))
}

/** Links within the project: those of Markdown, outside of code. */
function linksOf(page: string): string[] {
  const text = readText(page).replaceAll(/```[\s\S]*?```|`[^`\n]*`/g, '')
  return [...text.matchAll(/\]\(([^)\s]+)(?: "[^"]*")?\)/g)]
    .map(([, target]) => target as string)
    .filter((target) => !/^[a-z]+:/.test(target))
}

function problemOf(page: string, link: string): string | undefined {
  const [file = '', anchor] = link.split('#')
  const target = file === '' ? page : path.posix.join(path.posix.dirname(page), file)
  if (!existsSync(path.join(root, target))) return `${page}: ${link} leads nowhere`
  if (anchor === undefined || !target.endsWith('.md')) return undefined
  return anchorsIn(target).has(anchor) ? undefined : `${page}: ${link}: there is no such heading`
}

test('every link of a page leads to a file, and to a heading of it', () => {
  const links = pages.flatMap((page) => linksOf(page).map((link) => ({ page, link })))
  expect(links.length).toBeGreaterThan(150)
  expect(links.map(({ page, link }) => problemOf(page, link)).filter((each) => each !== undefined)).toEqual(
    [],
  )
})

test('every page and section that the product mentions exists', () => {
  const files = ['src', 'console', 'apps', 'deploy', 'docs/examples']
    .flatMap((folder) => filesBelow(folder))
    .filter((file) => !/\.test|testdata|node_modules/.test(file))
  // A section is an anchor, or stands in quotes before or after its page.
  const mention =
    /(?:"([^"\n]+)" in `?)?(?<!https?:\S*)\b(docs\/[\w/.-]*\w)(#[\w-]+)?(?:`?,? \(?"([A-Z][^"\n]+)")?/g
  const problems = files.flatMap((file) => {
    const lines = readText(file)
      .split('\n')
      .filter((line) => line.includes('docs/'))
    return [...lines.join('\n').matchAll(mention)].map(([, before, page = '', anchor = '', after]) => {
      const section = before ?? after
      const link = path.posix.relative(path.posix.dirname(file), page)
      return problemOf(file, `${link}${section === undefined ? anchor : `#${anchorOf(section)}`}`)
    })
  })
  expect(problems.length).toBeGreaterThan(50)
  expect(problems.filter((each) => each !== undefined)).toEqual([])
})
