import { cpSync, existsSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { isNpmsClone, unlinkOmitted, withoutOmittedLinks } from '../scripts/docs/omitted-links.mjs'
import { filesForAssistants, llmsFile } from '../scripts/docs/llms-text.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { root } from './architecture/source-tree.ts'

function targetsOf(page: string, text: string): string[] {
  const prose = text.replaceAll(/```[^]*?```|`[^`\n]*`/g, '')
  return [...prose.matchAll(/\]\((?![a-z]+:)([^)\s#]+)/g)].map(([, link = '']) =>
    path.posix.join(path.posix.dirname(page), link),
  )
}

test("the site's llms.txt leads to the main guides, and no link of its pages is dead", () => {
  const files = filesForAssistants(new Repository(root))
  expect(files.get(llmsFile)).toContain('- [Durable workflows](docs/guides/workflows.md): A workflow is ')
  expect(files.get(llmsFile)).toContain('workflow.patched(name)')
  const targets = [...files].flatMap(([file, text]) => (file.endsWith('.ts') ? [] : targetsOf(file, text)))
  expect(targets.length).toBeGreaterThan(500)
  expect(targets.filter((file) => !files.has(file))).toEqual([])
})

test('a link to an omitted file becomes its path, and all else stays', () => {
  const kept = '[a](a.md#x) [b](#b) [c](https://example.com) `[d](d.ts)`\n```js\nlist[0](gone)\n```\n'
  const text = `${kept}| [yes](../src/a.ts "line") | [\`src/b.ts\`](../src/b.ts) | [\`a[0]\` is](b.md#c) |`
  expect(withoutOmittedLinks('docs/x.md', text, (file) => file === 'docs/a.md')).toBe(
    `${kept}| yes (\`src/a.ts\` in the repository) | \`src/b.ts\` in the repository | \`a[0]\` is (\`docs/b.md\` in the repository) |`,
  )
})

test('the pages of a package from a git address link only to its own files', () => {
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-links-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const shipped = [
    'package.json',
    'README.md',
    'README.zh-CN.md',
    'CHANGELOG.md',
    llmsFile,
    'docs',
    'deploy',
    'apps/starter',
  ]
  const filter = (file: string) => !/docs.(design|internals|zh-CN|reference.options)|\.test\.ts$/.test(file)
  for (const file of shipped)
    cpSync(path.join(root, file), path.join(folder, file), { recursive: true, filter })
  const dead = () =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' })
      .filter((file) => /\.(md|txt)$/.test(file))
      .flatMap((file) =>
        targetsOf(file.replaceAll(path.sep, '/'), readFileSync(path.join(folder, file), 'utf8')),
      )
      .filter((file) => !existsSync(path.join(folder, file)))
  expect(dead().length).toBeGreaterThan(100)
  unlinkOmitted(folder)
  expect(dead()).toEqual([])
  expect(readFileSync(path.join(folder, 'README.md'), 'utf8')).toContain('](docs/start/tutorial.md)')
})

test("only npm's own clone is changed", () => {
  expect(isNpmsClone('/cache/_cacache/tmp/git-cloneA1b2/')).toBe(true)
  expect(isNpmsClone(String.raw`C:\cache\_cacache\tmp\git-cloneA1b2`)).toBe(true)
  expect(isNpmsClone('/code/git-clone')).toBe(false)
})
