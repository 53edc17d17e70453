import { describe, expect, test } from 'vitest'
import { declared } from '../src/blocks/declared.ts'
import { loadBlockMetrics } from '../src/server/metrics/block-metrics.ts'
import { memberMetrics, processMetrics, upkeepMetrics } from '../src/server/metrics/cluster-metrics.ts'
import { serviceMetrics } from '../src/blocks/gateway/server/gateway-metrics.ts'
import { filesBelow, isTest, readText } from './architecture/source-tree.ts'

const found = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, name = '']) => name)

const blockMetrics = Object.fromEntries(
  (await loadBlockMetrics()).flatMap(({ table }) => Object.entries(table)),
)

describe('metrics', () => {
  // `src/server/metrics/node-metrics.test.ts` shows that the page lists every metric.
  const pages = readText('docs/reference/metrics.md') + readText('docs/reference/metrics.md')
  const listed = found(pages, /(?:^\||`,) `althing_([^`]+)/gm)

  /** Breaks the rule, but dashboards use it. */
  const released = 'cache_staleness_seconds_max{cache}'

  test('have the labels that their page lists', () => {
    const ofNodes = Object.keys({ ...memberMetrics, ...upkeepMetrics(), ...processMetrics, ...blockMetrics })
    const ofGateways = Object.keys(serviceMetrics).map((key) => key.replace(/\{service\}|service,/, ''))
    expect([...ofNodes, ...ofGateways].filter((key) => !listed.includes(key))).toEqual([])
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

  test('of blocks have their subject as the first label, and plain counts have `name`', () => {
    const subjects = /^(\w+)_\w+\{\1[,}]|^[a-z]+\{name[,}]|^compute_\w+\{(tenant|worker|service)[,}]/
    expect(Object.keys(blockMetrics).filter((key) => key.includes('{') && !subjects.test(key))).toEqual([])
  })
})

describe('spans', () => {
  const sources = filesBelow('src')
    .filter((file) => file.endsWith('.ts') && !isTest(file))
    .map(readText)

  test('of blocks are named althing.BLOCK.METHOD, by the name under which programs get the block', () => {
    const blocks = found(sources.join('\n'), /^ +super\(\s*'([^']+)',\s*\w*[rR]equirements/gm)
    const known = Object.keys(declared('services'))
    expect(blocks).toContain('queues')
    expect(blocks.filter((block) => !known.includes(block))).toEqual([])
  })

  test("have attributes of OpenTelemetry's conventions, or below `althing.`", () => {
    const tracing = sources.filter((text) => /from '[./\w]*\/(http-)?tracing\.ts'/.test(text)).join('\n')
    const names = found(tracing, /(?:[{,]\s+(?='[^']+':)|operation\.add\()'(\w+\.[\w.-]+)'/g)
    const form = /^(althing|db|error|http|messaging|network|peer|server|session|url)(\.[a-z]+(_[a-z]+)*)+$/
    expect(names).toEqual(expect.arrayContaining(['http.route', 'althing.leader.missing_ms']))
    expect(names.filter((name) => !form.test(name))).toEqual([])
  })
})
