import { describe, expect, test } from 'vitest'
import {
  commandNotes,
  commandReference,
  commandsBelow,
  nameOf,
  portReference,
} from '../scripts/docs/reference/commands.ts'
import { environmentReference } from '../scripts/docs/reference/environment.ts'
import { errorReference, errorsFile } from '../scripts/docs/reference/errors.ts'
import { meteredKeys, metricNotes } from '../scripts/docs/reference/metric-notes.ts'
import { allMetrics, metricReference } from '../scripts/docs/reference/metrics.ts'
import { writtenPartOf } from '../scripts/docs/reference/references.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { createProgram } from '../src/programs/command/program.ts'
import { readText, root } from './architecture/source-tree.ts'

const program = await createProgram()
const metrics = await allMetrics()

test('every environment variable is documented, and no other', () => {
  const code = new Repository(root).productCode()
  expect(environmentReference(code)).toContain('| `ALTHING_URL` |')
  expect(() => environmentReference(`${code} env.ALTHING_NEW process.env['OTHER']`)).toThrow(
    'describe ALTHING_NEW, describe OTHER',
  )
  expect(() => environmentReference(code.replaceAll('ALTHING_URL', ''))).toThrow('remove ALTHING_URL')
})

test('every error code has a cause and a remedy', () => {
  const source = readText(errorsFile)
  expect(errorReference(source)).toContain('## `aborted`\n\nYour `AbortSignal` has fired.\n\nCheck')
  expect(() => errorReference(source.replace('Remedy: ', ''))).toThrow('invalid-argument')
})

describe('commands', () => {
  const commands = commandsBelow(program)

  test('are listed with their flags, defaults and closing help', () => {
    const sections = commandReference(program)
      .split(/^#+ (?=althing)/m)
      .slice(1)
    expect(sections.map((section) => section.split('\n')[0])).toEqual(commands.map(nameOf))
    expect(sections.find((section) => section.startsWith('althing lock\n'))).toMatch(
      /`--ttl <duration>`.*30s[^]*123 the lock was lost/,
    )
    expect(commands.filter((command) => command.description() === '').map(nameOf)).toEqual([])
  })

  test('and flags that the written parts name exist', () => {
    const known = ['--help', ...commands.flatMap(({ options }) => options.map(({ long }) => long))]
    const written = [
      writtenPartOf(readText('docs/reference/commands.md')),
      ...Object.values(commandNotes),
    ].join(' ')
    expect(written.match(/--[a-z][a-z-]+/g)?.filter((flag) => !known.includes(flag))).toEqual([])
    expect(commands.map(nameOf)).toEqual(expect.arrayContaining(Object.keys(commandNotes)))
  })

  test('give the default ports', () => {
    expect(portReference(program).match(/\d{4}/g)).toEqual(
      expect.arrayContaining(['2181', '2379', '7400', '7480', '7481', '7482', '7500', '8600']),
    )
  })
})

describe('metrics', () => {
  const listed = metrics.map(({ key }) => key)

  /** Breaks the rule, but dashboards use it. */
  const released = 'cache_staleness_seconds_max{cache}'

  test('are all listed, and every note is about one of them', () => {
    expect(
      metricReference(metrics)
        .match(/(?<=^- `althing_)[^`]+/gm)
        ?.toSorted(),
    ).toEqual(listed.toSorted())
    expect(listed).toEqual(expect.arrayContaining([...meteredKeys, released]))
    expect(metrics.map(({ name }) => name)).toEqual(expect.arrayContaining(Object.keys(metricNotes)))
  })

  test.each([
    ['use small letters and underscores', /[^a-z_{},]|__/, 'queueJobs'],
    ['use seconds and bytes', /_(ms|milliseconds|minutes|hours|[kmg]i?b|percent)(_|\b)/, 'wait_ms'],
    ['end in their unit, and then in _total', /_(seconds|bytes|total)_(?!total\b)/, 'wait_seconds_max'],
    ['give moments in seconds', /_timestamp(?!_seconds)/, 'backup_timestamp'],
    ['leave the endings of histograms alone', /_(count|sum|bucket|created)\b/, 'job_count'],
    ['leave the labels of nodes and scrapers alone', /[{,](cluster|node|job|instance|le)[,}]/, 'runs{job}'],
  ])('%s', (_, mistake, example) => {
    expect([...listed.filter((key) => key !== released), example].filter((key) => mistake.test(key))).toEqual(
      [example],
    )
  })

  test('include every one that the Grafana dashboard draws, with the labels it asks for', () => {
    const { panels } = JSON.parse(readText('docs/examples/grafana-dashboard.json')) as {
      readonly panels: readonly { readonly targets?: readonly { readonly expr: string }[] }[]
    }
    const asked = panels.flatMap(({ targets = [] }) => targets.map(({ expr }) => expr))
    expect(asked.length).toBeGreaterThan(25)
    for (const expr of asked) {
      const named = [...expr.matchAll(/\balthing_(\w+?)(?:_bucket)?\b/g)].map(([, name]) =>
        metrics.find((metric) => metric.name === name),
      )
      expect(named, expr).not.toContain(undefined)
      const labels = [...expr.matchAll(/by \(([^)]+)\)|(\w+)(?:=~|!=|=)"/g)]
        .flatMap(([, by, own]) => (by ?? own ?? '').split(', '))
        .filter((label) => !['le', 'cluster', 'node', 'service'].includes(label))
      expect(named[0]?.key.split(/\W/), expr).toEqual(expect.arrayContaining(labels))
    }
  })
})
