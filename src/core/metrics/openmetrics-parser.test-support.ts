/** One family of an OpenMetrics text. */
export interface MetricFamily {
  readonly name: string
  readonly type: string
  readonly help: string | undefined
  readonly samples: readonly ParsedSample[]
}

export interface ParsedSample {
  readonly name: string
  readonly labels: ReadonlyMap<string, string>
  readonly value: number
  readonly exemplar?: { readonly labels: ReadonlyMap<string, string>; readonly value: number }
}

const endings: Readonly<Record<string, readonly string[]>> = {
  counter: ['_total', '_created'],
  gauge: [''],
  unknown: [''],
  info: ['_info'],
  stateset: [''],
  histogram: ['_bucket', '_sum', '_count', '_created'],
  gaugehistogram: ['_bucket', '_gsum', '_gcount'],
  summary: ['', '_sum', '_count', '_created'],
}

const number = String.raw`[+-]?(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?|[+-]?[Ii]nf(?:inity)?|[Nn]a[Nn]`
const text = String.raw`"(?:[^"\\\n]|\\.)*"`
const labelSet = String.raw`\{(?:[A-Za-z_]\w*=${text}(?:,[A-Za-z_]\w*=${text})*)?\}`
const timestamp = String.raw`(?: ([+-]?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?))?`
const sampleForm = new RegExp(
  `^([A-Za-z_:][\\w:]*)(${labelSet})? (${number})${timestamp}(?: # (${labelSet}) (${number})${timestamp})?$`,
)
const metadataForm = /^# (TYPE|HELP|UNIT) ([A-Za-z_:][\w:]*) (.*)$/
const escapedForm = /^(?:[^"\\]|\\.)*$/

/**
 * Reads OpenMetrics 1.0 text as strictly as the specification allows, and throws at the first line that breaks a rule: of the grammar, of how families and their metrics lie together, of the
 * endings of names, and of histograms and counters.
 */
export function parseOpenMetrics(document: string): MetricFamily[] {
  if (!document.endsWith('# EOF\n')) throw new Error('the last line must be # EOF')
  const lines = document.slice(0, -'# EOF\n'.length).split('\n')
  if (lines.pop() !== '') throw new Error('each line must end')
  const reader = new FamilyReader()
  for (const [i, line] of lines.entries()) {
    try {
      reader.read(line)
    } catch (error) {
      throw new Error(`line ${i + 1}: ${(error as Error).message}: ${line}`, { cause: error })
    }
  }
  return reader.end()
}

interface OpenFamily {
  name: string
  type?: string
  help?: string
  unit?: string
  samples: ParsedSample[]
}

class FamilyReader {
  readonly #families: MetricFamily[] = []
  readonly #taken = new Set<string>()
  #open: OpenFamily | undefined

  read(line: string): void {
    const metadata = metadataForm.exec(line)
    if (metadata !== null)
      return this.#metadata(metadata[1] as string, metadata[2] as string, metadata[3] as string)
    const sample = sampleForm.exec(line)
    must(sample !== null, 'no sample and no metadata')
    const [, name = '', labels = '{}', value = '', , exemplar, exemplarValue = ''] = sample as RegExpExecArray
    const family = this.#open
    must(family !== undefined && this.#isOf(family, name), 'a sample outside of its family')
    const parsed = { name, labels: labelsOf(labels), value: valueOf(value) }
    if (exemplar === undefined) return void family?.samples.push(parsed)
    must(/_bucket$|_total$/.test(name), 'an exemplar that is not of a bucket or a counter')
    const shown = labelsOf(exemplar)
    must([...shown].flat().join('').length <= 128, 'an exemplar with more than 128 characters')
    family?.samples.push({ ...parsed, exemplar: { labels: shown, value: valueOf(exemplarValue) } })
  }

  end(): MetricFamily[] {
    this.#close()
    return this.#families
  }

  #metadata(kind: string, name: string, value: string): void {
    if (this.#open?.name !== name) {
      this.#close()
      this.#open = { name, samples: [] }
    }
    const family = this.#open as OpenFamily
    must(family.samples.length === 0, 'metadata after samples')
    const field = kind.toLowerCase() as 'type' | 'help' | 'unit'
    must(family[field] === undefined, `a second ${kind}`)
    if (field === 'type') must(value in endings, 'an unknown type')
    if (field === 'help') must(escapedForm.test(value), 'a text that is not escaped')
    if (field === 'unit') must(value === '' || name.endsWith(`_${value}`), 'a name without its unit')
    family[field] = value
  }

  #isOf({ name, type = 'unknown' }: OpenFamily, sample: string): boolean {
    return (endings[type] ?? []).some((ending) => sample === name + ending)
  }

  #close(): void {
    const family = this.#open
    if (family === undefined) return
    const { name, type = 'unknown', help, samples } = family
    // Two families must not have a sample name in common, nor one the name of the other.
    for (const each of new Set([name, ...(endings[type] ?? []).map((ending) => name + ending)])) {
      must(!this.#taken.has(each), `the name ${each} is taken by another family`)
      this.#taken.add(each)
    }
    checkSeries(samples)
    if (type === 'counter' || type === 'histogram')
      for (const { value } of samples) must(value >= 0, `${name} is negative`)
    if (type === 'histogram') checkHistogram(name, samples)
    this.#families.push({ name, type, help, samples })
    this.#open = undefined
  }
}

/** Each series once, and all samples of one metric next to each other. */
function checkSeries(samples: readonly ParsedSample[]): void {
  const series = samples.map(({ name, labels }) => `${name} ${keyOf(labels)}`)
  must(
    new Set(series).size === series.length,
    `a series twice: ${series.find((each, i) => series.indexOf(each) < i)}`,
  )
  const metrics = samples.map(({ labels }) => keyOf(labels, 'le'))
  const begun = metrics.filter((each, i) => each !== metrics[i - 1])
  must(new Set(begun).size === begun.length, 'samples of a metric that are not together')
}

function checkHistogram(name: string, samples: readonly ParsedSample[]): void {
  const metrics = new Map<string, ParsedSample[]>()
  for (const sample of samples) {
    const key = keyOf(sample.labels, 'le')
    metrics.set(key, [...(metrics.get(key) ?? []), sample])
  }
  for (const [key, metric] of metrics) {
    const buckets = metric.filter((sample) => sample.name === `${name}_bucket`)
    const bounds = buckets.map(({ labels }) => valueOf(labels.get('le') ?? ''))
    const where = `${name}{${key}}`
    must(bounds.at(-1) === Number.POSITIVE_INFINITY, `${where} has no bucket +Inf at its end`)
    must(
      bounds.every((bound, i) => i === 0 || bound > (bounds[i - 1] as number)),
      `${where} is not in order`,
    )
    must(
      buckets.every(({ value }, i) => i === 0 || value >= (buckets[i - 1] as ParsedSample).value),
      `${where} does not grow from bucket to bucket`,
    )
    const count = metric.find((sample) => sample.name === `${name}_count`)?.value
    must(count === buckets.at(-1)?.value, `${where} has another count than its last bucket`)
    for (const [i, { exemplar }] of buckets.entries()) {
      const { value = bounds[i] as number } = exemplar ?? {}
      must(value <= (bounds[i] as number), `${where} has an exemplar in the wrong bucket`)
    }
  }
}

function keyOf(labels: ReadonlyMap<string, string>, without?: string): string {
  return JSON.stringify([...labels].filter(([name]) => name !== without).toSorted())
}

function labelsOf(set: string): ReadonlyMap<string, string> {
  const pairs = [...set.matchAll(new RegExp(`(\\w+)=(${text})`, 'g'))]
  const labels = new Map<string, string>()
  for (const [, name = '', value = ''] of pairs) {
    must(!labels.has(name), `the label ${name} twice`)
    const plain = value.slice(1, -1).replaceAll(/\\(.)/g, (_, char: string) => (char === 'n' ? '\n' : char))
    labels.set(name, plain)
  }
  return labels
}

function valueOf(value: string): number {
  if (/^\+?inf/i.test(value)) return Number.POSITIVE_INFINITY
  if (/^-inf/i.test(value)) return Number.NEGATIVE_INFINITY
  const parsed = Number(value)
  must(!Number.isNaN(parsed) || /^nan$/i.test(value), 'no number')
  return parsed
}

function must(isSo: boolean, message: string): void {
  if (!isSo) throw new Error(message)
}
