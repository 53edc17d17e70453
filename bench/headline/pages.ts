import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { Entry, Figures, Run } from './figures.ts'
import { cellsOf, type Headline } from './headline.ts'
import { machineText, markdownTable, readmeTable, type Titles } from './readme-table.ts'

const figuresFile = 'bench/headline/figures.json'
const begin = '<!-- headlines: begin; npm run headline writes this -->'
const end = '<!-- headlines: end -->'

const introduction = `# Headline figures

<!-- npm run headline writes this page from ${figuresFile} -->

Each benchmark runs Althing and its rivals on the same workload. Servers and clients share one machine, so compare results only within a table. A command writes every result here, including losses and missed goals.

    npm run headline                      # runs all, and writes this page and the README's table
    npm run headline -- --table           # runs only those of the README's table
    npm run headline -- cache --write     # runs one; without --write, it only prints
    npm run headline -- --help            # options, durations and exit codes

Every side runs on the same Node.js. Runs before 2027-01-02 used older defaults. The README shows only results from the machine and Node.js of its newest one, and its table needs at least three rounds.

A machine is marked busy if other programs use 15 % of its CPU just before or after a run, or its host steals as much during it. From 90 % it is marked overloaded. There are [more benchmarks](../bench/README.md).`

export function readFigures(root: string): Figures {
  const file = path.join(root, figuresFile)
  return existsSync(file) ? (JSON.parse(readFileSync(file, 'utf8')) as Figures) : {}
}

/** The text of each page that shows these figures, by its path. Throws if a README lacks its markers. */
export function pagesOf(root: string, titles: Titles, figures: Figures): Record<string, string> {
  const withTable = (file: string, language: 'en' | 'zh'): string => {
    const text = readFileSync(path.join(root, file), 'utf8')
    const [from, to] = [text.indexOf(begin), text.indexOf(end)]
    if (from < 0 || to < from) throw new Error(`${file} needs the lines ${begin} and ${end}, in this order`)
    return `${text.slice(0, from)}${begin}\n\n${readmeTable(titles, figures, language)}\n\n${text.slice(to)}`
  }
  const sections = Object.entries(titles).flatMap(([name, { title, remark }]) => [
    `## ${title.en}`,
    ...sectionOf(name, figures[name] ?? {}, remark),
  ])
  return {
    'README.md': withTable('README.md', 'en'),
    'README.zh-CN.md': withTable('README.zh-CN.md', 'zh'),
    'docs/headlines.md': `${[introduction, ...sections].join('\n\n')}\n`,
  }
}

/** The figures are saved first, so that a broken README does not cost a run. */
export function save(root: string, titles: Titles, figures: Figures): void {
  const write = (name: string, text: string): void => {
    const file = path.join(root, name)
    writeFileSync(`${file}.new`, text)
    renameSync(`${file}.new`, file)
  }
  write(figuresFile, `${JSON.stringify(figures, null, 2)}\n`)
  for (const [name, text] of Object.entries(pagesOf(root, titles, figures))) write(name, text)
}

function sectionOf(name: string, { run, failedOn }: Entry, remark: Headline['remark']): string[] {
  const failure = failedOn === undefined ? [] : [`**The run of ${failedOn} failed.**`]
  if (run === undefined) return [...failure, `There are no figures yet. Run ${commandOf(name, [])}.`]
  const remarks = remark === undefined ? [] : [remark(run)]
  return [
    ...failure,
    `Workload: ${run.summary}.`,
    tableOf(run),
    ...remarks,
    conditionsOf(name, run),
    ...run.method,
  ]
}

function conditionsOf(name: string, { args, date, machine, load }: Run): string {
  const state = load === 'idle' ? 'otherwise idle' : load
  return `${commandOf(name, args)}, on ${date}. The machine was ${state}: ${machineText(machine)}.`
}

function commandOf(name: string, args: readonly string[]): string {
  return `\`npm run headline -- ${[name, ...args].join(' ')}\``
}

function tableOf(run: Run): string {
  const rows = cellsOf(run).map(([what = '', ...cells]) => [
    what.replace(/^ +/, '… '),
    ...cells.map((cell) => (cell === 'NO' ? '**no**' : cell)),
  ])
  return markdownTable(rows)
}
