import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { navigationOf } from '../scripts/docs/navigation.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { markdownOptions } from '../site/markdown.ts'
import { Pages } from '../site/pages.ts'
import { readText } from './architecture/source-tree.ts'

const always = {
  'README.md': '# Althing',
  'bench/README.md': '# Benchmarks',
  'docs/README.md':
    '# Index\n\n## Start\n\n- [Speed](../bench/README.md)\n\n## Blocks\n\n- [First](a.md)\n- [Second](b.md)',
  'docs/a.md': '# A',
  'docs/b.md': '# B',
}

function repositoryOf(files: Readonly<Record<string, string>>): Repository {
  const folder = mkdtempDisposableSync(path.join(tmpdir(), 'althing-pages-'))
  onTestFinished(() => folder.remove())
  const root = path.join(folder.path, 'repository')
  for (const [file, text] of Object.entries({ ...always, ...files })) {
    mkdirSync(path.dirname(path.join(root, file)), { recursive: true })
    writeFileSync(path.join(root, file), text)
  }
  return new Repository(root)
}

const pagesOf = (files: Readonly<Record<string, string>>) => new Pages(repositoryOf(files))

/** As in a build: VitePress makes a Vue template of the page. Code gets no colours, which are slow to load. */
async function htmlOf(pages: Pages, address: string): Promise<string> {
  // Only the long tests load these packages.
  const { createMarkdownRenderer } = await import('vitepress')
  const { createSSRApp } = await import('vue')
  const { renderToString } = await import('vue/server-renderer')
  const md = await createMarkdownRenderer(tmpdir(), { ...markdownOptions, highlight: () => '' })
  return renderToString(createSSRApp({ template: await md.renderAsync(pages.texts.get(address) ?? '') }))
}

test('text stays text, in titles, sentences, tables, code and sources', { tags: 'long' }, async () => {
  const odd = '<T> {{ x }} <script>alert(1)</script> $& :100: {.y}'
  const pages = pagesOf({
    'docs/a.md': `# A\n\n${odd}\n\n| a |\n| - |\n| ${odd} |\n<!-- hidden -->\n\n    ${odd}\n\n[x](../odd.ts)`,
    'docs/b.md': `# ${odd}`,
    'odd.ts': odd,
  })
  const shown = '&lt;T&gt; {{ x }} &lt;script&gt;alert(1)&lt;/script&gt; $&amp; :100: {.y}'
  expect((await htmlOf(pages, 'a.md')).split(shown)).toHaveLength(4)
  expect(await htmlOf(pages, 'a.md')).not.toContain('hidden')
  expect(await htmlOf(pages, 'b.md')).toContain(`>${shown}`)
  expect(await htmlOf(pages, 'repository/odd.ts.md')).toContain(shown)
})

test('a link to a file that is missing, not committed or outside the repository is a problem', () => {
  const links = ['gone.md', '../../outside.txt', '../data/token', '../node_modules/a/index.js', '100%.md']
  const image = 'https://other.example/a.png'
  const { problems } = pagesOf({
    'docs/a.md': `${links.map((link) => `[x](${link})`).join(' ')} ![](${image})`,
    '../outside.txt': '',
    'data/token': '',
    'node_modules/a/index.js': '',
  })
  expect([...problems]).toEqual(
    [...links, image].map((link) => `docs/a.md: the link ${link} leads to no file of the repository`),
  )
})

test('links lead to sources, folders, index pages and images', () => {
  const { texts, images } = pagesOf({
    'docs/a.md': '[a](../src) [b](../bench) [c][index] ![d](a.png) `[e](gone)`\n\n[index]: README.md#start',
    'docs/a.png': '',
    'src/.hidden': '',
    'src/[id]/route.ts': '',
  })
  expect(texts.get('a.md')?.trim()).toBe(
    '[a](./repository/src/index.md) [b](./repository/bench/index.md) [c][index] ![d](./repository/docs/a.png) `[e](gone)`\n\n[index]: ./contents.md#start',
  )
  expect(texts.get('repository/src/index.md')).toContain(
    '- [`.hidden`](./_hidden.md)\n- [`[id]/`](./_id_/index.md)',
  )
  expect(texts.has('repository/src/_id_/route.ts.md')).toBe(true)
  expect([...images]).toEqual([['repository/docs/a.png', 'docs/a.png']])
})

test('a translation has the anchors of both languages, and its links stay in Chinese', {
  tags: 'long',
}, async () => {
  const pages = pagesOf({
    'docs/a.md': '# A\n\n## Limits\n\n## Limits',
    'docs/zh-CN/a.md':
      '# 甲\n\n## 限制\n\n## 上限\n\n[乙](../b.md#b) [基准](../../bench/README.md) [原文](../a.md)',
  })
  const html = await htmlOf(pages, 'zh-CN/a.md')
  expect(html).toMatch(/<h2 id="limits-1"[^>]*><span id="上限">/)
  expect(html).toContain(
    '<a href="./b.html#b">乙</a> <a href="./../repository/bench/">基准</a> <a href="./../a.html">',
  )
  expect(await htmlOf(pages, 'zh-CN/b.md')).toMatch(/lang="en"[^]*还没有中文翻译[^]*<h1 id="b"/)
})

test('the Chinese sidebar lists the pages that the Chinese index lacks', () => {
  const repository = repositoryOf({ 'docs/zh-CN/README.md': '# 目录\n\n## 构件\n\n- [第一](../a.md)' })
  expect(navigationOf(repository, 'zh-CN')[1]).toEqual({
    title: '构件',
    items: [
      { file: 'docs/a.md', label: '第一' },
      { file: 'docs/b.md', label: 'Second' },
    ],
  })
})

test('"Which block do I need?" names every block of the index', () => {
  const blocks = readText('docs/README.md').match(/guides\/[\w-]+\.md/g) ?? []
  expect(blocks.length).toBeGreaterThan(30)
  expect(blocks.filter((page) => !readText('docs/start/which-block.md').includes(`](../${page}`))).toEqual([])
})
