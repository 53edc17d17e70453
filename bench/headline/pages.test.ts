import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { readText, root } from '../../test/architecture/source-tree.ts'
import { type Figures, renewed, type Run } from './figures.ts'
import { headlines } from './headlines.ts'
import { pagesOf, readFigures, save } from './pages.ts'
import { readmeTable } from './readme-table.ts'

const titles = {
  locks: { title: { en: 'Fair locks', zh: '公平锁' } },
  queues: { title: { en: 'Queues', zh: '队列' } },
}

const run: Run = {
  date: '2026-01-02',
  machine: { cores: 2, processor: 'Z80', memoryGiB: 8, node: '20.1.0' },
  load: 'idle',
  args: ['--seconds', '5'],
  summary: { en: 'five seconds', zh: '五秒' },
  naive: [{ en: 'spinning', zh: '自旋' }],
  rows: [
    {
      what: 'wait',
      zh: '等待',
      isMain: true,
      naive: ['9 s'],
      ours: '1 s',
      goal: { text: '≤ 2 s', isMet: true },
    },
    { what: '  of', naive: ['10'], ours: '11' },
    { what: 'lost', zh: '丢失', naive: ['3'], ours: '0', goal: { text: '0', isMet: true } },
    { what: 'late', zh: '迟到', naive: ['4'], ours: '2', goal: { text: '0', isMet: false } },
  ],
  method: ['Ten take turns.'],
}

const markers = '<!-- headlines: begin; npm run headline writes this -->\nold\n<!-- headlines: end -->'

function checkout(readme = `before\n${markers}\nafter\n`) {
  const folder = mkdtempSync(path.join(tmpdir(), 'althing-headline-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const each of ['docs', 'bench/headline']) mkdirSync(path.join(folder, each), { recursive: true })
  for (const each of ['README.md', 'README.zh-CN.md']) writeFileSync(path.join(folder, each), readme)
  return { folder, read: (file: string) => readFileSync(path.join(folder, file), 'utf8') }
}

test('the table has the main rows, every missed goal, the date and the machine', () => {
  expect(readmeTable(titles, { locks: { run } }, 'en').split('\n')).toEqual([
    '| what | naive | Althing | goal | met |',
    '| --- | --- | --- | --- | --- |',
    '| **[Fair locks](docs/headlines.md#fair-locks)**: five seconds (2026-01-02) | *spinning* | | | |',
    '| wait | 9 s | 1 s | ≤ 2 s | yes |',
    '| late | 4 | 2 | 0 | **no** |',
    '| **[Queues](docs/headlines.md#queues)**: not measured yet | | | | |',
    '',
    expect.stringMatching(/^Measured on 2 cores, Z80, 8 GiB, Node\.js 20\.1\.0\. /),
  ])
})

test('the Chinese table has the same figures', () => {
  expect(
    readmeTable(titles, { locks: { run: { ...run, load: 'busy' } } }, 'zh')
      .split('\n')
      .slice(2, 5),
  ).toEqual([
    '| **[公平锁](docs/headlines.md#fair-locks)**：五秒（2026-01-02，机器繁忙） | *自旋* | | | |',
    '| 等待 | 9 s | 1 s | ≤ 2 s | 是 |',
    '| 迟到 | 4 | 2 | 0 | **否** |',
  ])
})

test('renewing one headline leaves the date and machine of the other', () => {
  const later: Run = { ...run, date: '2026-03-04', machine: { cores: 1 }, load: 'overloaded' }
  const figures = renewed({ locks: { run }, queues: { run } }, 'queues', { run: later })
  const table = readmeTable(titles, figures, 'en')
  expect(table).toContain('#fair-locks)**: five seconds (2026-01-02) |')
  expect(table).toContain('#queues)**: five seconds (2026-03-04, overloaded machine) |')
  expect(table).toContain('Node.js 20.1.0 (Fair locks). Measured on 1 core (Queues).')
})

test('a failure is shown beside the older figures until a run succeeds', () => {
  const { folder } = checkout()
  const failed = renewed({ locks: { run } }, 'locks', { failedOn: '2026-03-04' })
  const pages = pagesOf(folder, titles, failed)
  expect(pages['README.md']).toContain(
    '(2026-01-02); the run of 2026-03-04 failed | *spinning* | | | **failed** |\n| wait | 9 s',
  )
  expect(pages['docs/headlines.md']).toContain('**The run of 2026-03-04 failed.**')
  expect(renewed(failed, 'locks', { run })).toEqual({ locks: { run } })
})

test('saving changes only the text between the markers, and keeps a cell in its column', () => {
  const { folder, read } = checkout()
  const figures: Figures = { locks: { run: { ...run, summary: { en: "a|b $& $'", zh: '' } } } }
  save(folder, titles, figures)
  const first = read('README.md')
  expect(first).toMatch(
    /^before\n<!-- headlines: begin.*\n\n\| what [\s\S]*\n\n<!-- headlines: end -->\nafter\n$/,
  )
  expect(first).toContain("a\\|b $& $'")
  expect(read('README.zh-CN.md')).toContain('| 项目 |')
  expect(readFigures(folder)).toEqual(figures)
  save(folder, titles, readFigures(folder))
  expect(read('README.md')).toBe(first)
})

test('the page of figures has every row, the command and the method', () => {
  const page = pagesOf(checkout().folder, titles, { locks: { run } })['docs/headlines.md']
  expect(page).toContain(
    '`npm run headline -- locks --seconds 5`, on 2026-01-02. The machine was otherwise idle',
  )
  expect(page).toContain(
    '| … of | 10 | 11 | | |\n| lost | 3 | 0 | 0 | yes |\n| late | 4 | 2 | 0 | **no** |\n\nTen take',
  )
})

test('a README without markers stays as it is, and the figures are kept', () => {
  const { folder, read } = checkout('mine\n')
  expect(() => save(folder, titles, { locks: { run } })).toThrow(/README\.md needs the lines/)
  expect(read('README.md')).toBe('mine\n')
  expect(readFigures(folder)).toEqual({ locks: { run } })
})

test('the pages of this repository show the saved figures', () => {
  for (const [file, text] of Object.entries(pagesOf(root, headlines, readFigures(root))))
    expect(readText(file), `${file} is out of date. Run: npm run headline -- --pages`).toBe(text)
})
