import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import type { Language } from '../scripts/docs/addresses.ts'
import { contentOf } from '../site/content.ts'
import { hoversOfExcerpt } from '../scripts/docs/excerpt.ts'
import { layout } from '../site/layout.ts'
import { Library } from '../site/library.ts'
import { navigationOf } from '../site/navigation.ts'
import { PassageIndex } from '../site/passage-index.ts'
import { passagesOf } from '../site/passages.ts'
import { Place } from '../site/place.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { readText } from './architecture/source-tree.ts'

const always = {
  'README.md': '# Althing',
  'bench/README.md': '# Benchmarks',
  'docs/README.md':
    '# Index\n\n## Start\n\n- [Speed](../bench/README.md)\n\n## Blocks\n\n- [First](a.md)\n- [Second](b.md)',
  'docs/a.md': '# A',
  'docs/b.md': '# B',
}

function siteOf(files: Readonly<Record<string, string>>, language: Language = 'en') {
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-pages-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const root = path.join(folder, 'repository')
  for (const [file, text] of Object.entries({ ...always, ...files })) {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true })
    writeFileSync(path.join(root, file), text)
  }
  const library = new Library(new Repository(root))
  const edition = { language, library, examples: new Map(), navigation: navigationOf(library, language) }
  const page = (file: string) => layout(new Place(edition, file), contentOf(new Place(edition, file)))
  return { edition, library, page }
}

test('text stays text, in titles, sentences, tables, code and sources', () => {
  const odd = '<T> {{ x }} <script>alert(1)</script> $& &amp'
  const { page } = siteOf({
    'docs/a.md': `# ${odd}\n\n${odd}\n\n| a |\n| - |\n| ${odd} |\n<!-- hidden -->\n\n\`\`\`text\n${odd}\n\`\`\`\n\n![](//other.example/a.png)`,
    'odd.ts': odd,
  })
  const shown = '&lt;T&gt; {{ x }} &lt;script&gt;alert(1)&lt;/script&gt; $&amp; &amp;amp'
  expect(page('docs/a.md').split(shown)).toHaveLength(6)
  expect(page('docs/a.md')).not.toMatch(/hidden --|src="\/\//)
  expect(page('odd.ts')).toContain(shown)
})

test('a link to a file that is missing, not committed or outside the repository is a problem', () => {
  const links = ['gone.md', '../../outside.txt', '../data/token', '../node_modules/a/index.js', '100%.md']
  const { page, library } = siteOf({
    'docs/a.md': links.map((link) => `[x](${link})`).join(' '),
    '../outside.txt': '',
    'data/token': '',
    'node_modules/a/index.js': '',
  })
  page('docs/a.md')
  expect([...library.problems]).toEqual(
    links.map((link) => `docs/a.md: the link ${encodeURI(link)} leads to no file of the repository`),
  )
})

test('a translation has the anchors of both languages, and its links stay in Chinese', () => {
  const { page } = siteOf(
    {
      'docs/a.md': '# A\n\n## Limits\n\n## Limits',
      'docs/zh-CN/a.md':
        '# 甲\n\n## 限制\n\n## 上限\n\n[乙](b.md) [乙](../b.md#b) [基准](../../bench/README.md)',
    },
    'zh-CN',
  )
  expect(page('docs/a.md')).toContain('<h2 id="limits-1"><span id="上限">')
  expect(page('docs/a.md')).toContain(
    '<a href="b.html">乙</a> <a href="b.html#b">乙</a> <a href="repository/bench/index.html">',
  )
  expect(page('docs/b.md')).toContain('还没有中文翻译')
})

test('the Chinese sidebar lists the pages that the Chinese index lacks', () => {
  const { edition } = siteOf({ 'docs/zh-CN/README.md': '# 目录\n\n## 构件\n\n- [第一](a.md)' }, 'zh-CN')
  expect(edition.navigation[1]).toEqual({
    title: '构件',
    items: [
      { file: 'docs/a.md', label: '第一' },
      { file: 'docs/b.md', label: 'Second' },
    ],
  })
})

test('the search finds Chinese words within a sentence, beginnings of words, and misspelt ones', async () => {
  const { edition } = siteOf({
    'docs/a.md': '# A\n\n持有者用ttl续约，否则锁会过期。',
    'docs/b.md': '# B\n\n过程和期限 semaphore',
  })
  const index = await PassageIndex.of(passagesOf(edition))
  const found = (query: string) => index.search(query).map(({ address }) => address)
  for (const query of ['过期', '锁', '持有者', 'ttl续约']) expect(found(query), query).toEqual(['a.html'])
  for (const query of ['sema', 'semaphroe']) expect(found(query), query).toEqual(['b.html'])
  for (const query of ['', '(*', '没有']) expect(found(query), query).toEqual([])
})

test('"Which block do I need?" names every block of the index', () => {
  const blocks = readText('docs/README.md').match(/guides\/[\w-]+\.md/g) ?? []
  expect(blocks.length).toBeGreaterThan(30)
  expect(blocks.filter((page) => !readText('docs/start/which-block.md').includes(`](../${page}`))).toEqual([])
})

test("a guide's task ranks above reference entries, in any form of its words", async () => {
  const { edition } = siteOf({
    'docs/guides/queues.md': '# Queues\n\n## Retry a failed job with backoff\n\nSet attempts.',
    'docs/reference/jobs.md':
      '# Failed jobs\n\n## Retry failed job\n\nRetry a failed job. Retry failed jobs.',
  })
  const index = await PassageIndex.of(passagesOf(edition))
  for (const query of ['retry failed job', 'how do I retry failing jobs', 'job retries'])
    expect(
      index.search(query).map(({ page }) => page),
      query,
    ).toEqual(['Queues', 'Failed jobs'])
})

test('images of the repository are shown, and any other is a problem', () => {
  const { page, library } = siteOf({
    'docs/a.md': '![A "chart"](a.png) ![](../../b.png)',
    'docs/a.png': '',
    '../b.png': '',
  })
  expect(page('docs/a.md')).toContain('<img src="assets/docs/a.png" alt="A &quot;chart&quot;">')
  expect([...library.images]).toEqual(['docs/a.png'])
  expect([...library.problems]).toEqual(['docs/a.md: ../../b.png is no image of the repository'])
})

test('an excerpt has the types of its own lines, whatever their indentation', () => {
  const whole = 'before(() => {\n  first()\n\n    second()\n})\nafter()\n'
  const excerpt = 'first()\n\n  second()\n'
  const hovers = [...whole.matchAll(/\w+/g)].map(({ 0: signature, index: start }) => ({
    start,
    end: start + signature.length,
    signature,
    documentation: '',
    kind: 'call' as const,
  }))
  expect(
    hoversOfExcerpt(whole, excerpt, hovers).map(({ start, end, signature }) => [
      excerpt.slice(start, end),
      signature,
    ]),
  ).toEqual([
    ['first', 'first'],
    ['second', 'second'],
  ])
})
