import type {
  ConfigDifference,
  ConfigDocument,
  ConfigVersion,
  HistoryItem,
  InstanceReport,
  ScopeSummary,
  ShownValue,
} from './config-types.ts'
import { formatList } from '../../core/base/format-table.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { textLines } from '../../core/base/text-lines.ts'

export function formatScopes(scopes: readonly ScopeSummary[]): string {
  return formatList(scopes, 'nothing is configured\n', {
    SCOPE: 'scope',
    VERSION: ({ stable, stale }) => (stale ? `${stable} (stale)` : stable),
    STAGED: ({ staged }) => (staged === undefined ? '' : `${staged.version} for ${staged.share} %`),
    KEYS: 'keys',
    SCHEMA: ({ hasSchema }) => (hasSchema ? 'yes' : 'no'),
    BY: 'author',
    AT: ({ atMs }) => formatTime(atMs),
  })
}

export function formatDocument({ scope, latest, stable, staged }: ConfigDocument): string {
  if (latest === 0) return textLines([`${scope}: no values yet`])
  const lines = [`${scope}: version ${stable.version}`, ...linesOf(stable)]
  if (staged === undefined) return textLines(lines)
  const { version, share, match } = staged
  const labels = Object.entries(match ?? {}).map(([name, value]) => ` and ${name}=${value}`)
  const head = `staged: version ${version.version} for ${share} %${labels.join('')}`
  return textLines([...lines, head, ...linesOf(version)])
}

function linesOf({ values, instances }: ConfigVersion): string[] {
  const scopeLines = Object.entries(values).map(([key, value]) => `  ${key} = ${formatValue(value)}`)
  const overrideLines = Object.entries(instances).flatMap(([instance, each]) =>
    Object.entries(each).map(([key, value]) => `  ${key} = ${formatValue(value)} (instance ${instance})`),
  )
  return [...scopeLines, ...overrideLines]
}

/** Formats one line for each version, newest first, and one for each step of its release. */
export function formatHistory(history: readonly HistoryItem[]): string {
  if (history.length === 0) return 'no version is kept\n'
  return textLines(
    history.flatMap(({ version, cause, author, message, atMs, steps }) => {
      const what = 'of' in cause ? `${cause.kind} to ${cause.of}` : cause.kind
      const line = `${version}  ${formatTime(atMs)}  ${author}  ${what}${message === '' ? '' : `  ${message}`}`
      const released = steps.map(
        (step) =>
          `    ${step.step}, ${step.share} %  ${formatTime(step.atMs)}  ${step.author}${step.message === '' ? '' : `  ${step.message}`}`,
      )
      return [line, ...released]
    }),
  )
}

export function formatDifferences(differences: readonly ConfigDifference[]): string {
  if (differences.length === 0) return 'no difference\n'
  return textLines(
    differences.flatMap(({ key, instance, before, after }) => {
      const name = instance === undefined ? key : `${key} (instance ${instance})`
      const lines = before === undefined ? [] : [`- ${name} = ${formatValue(before)}`]
      return after === undefined ? lines : [...lines, `+ ${name} = ${formatValue(after)}`]
    }),
  )
}

export function formatInstances(instances: readonly InstanceReport[]): string {
  return formatList(instances, 'no instance reads it\n', {
    SERVICE: 'service',
    INSTANCE: 'instance',
    VERSION: 'version',
    GLOBAL: 'globalVersion',
    PLACE: ({ place }) => `${place} %`,
    FROM: 'source',
    PROBLEM: ({ problem }) => problem?.message ?? '',
  })
}

function formatValue(value: ShownValue): string {
  return 'value' in value ? JSON.stringify(value.value) : `(secret, key ${value.key})`
}
