// Cuts a stream job's graph into stages: one for each stateful operator, and one for each source that needs its own.
// Events pass from one stage to the next through a topic, partitioned by their keys. An operator reads a user's topic
// directly if that is already partitioned as it needs.
import { refusal } from '../../../core/contracts/errors.ts'
import type { Combining, Graph, OperatorNode, Path, SourceNode, Step } from '../graph.ts'
import { maxInstances } from '../stream-options.ts'
import type { StageRecord } from './job-records.ts'

/** A stage, with the user's functions. */
export interface Stage {
  readonly record: StageRecord & { readonly sinks: string[] }
  readonly operator: OperatorNode | undefined
  /** An entry is `undefined` if an earlier stage sends the events. */
  readonly inputs: readonly ({ readonly source: SourceNode; readonly steps: readonly Step[] } | undefined)[]
  readonly outlets: Outlet[]
}

/** Where events leave a stage. */
export interface Outlet {
  readonly port: 'results' | 'late'
  readonly steps: readonly Step[]
  readonly to:
    | { readonly sink: { readonly name: string } }
    | { readonly stage: StageRecord; readonly input: number; readonly combining: Combining | undefined }
}

const format = 2 as const

/** Returns each stage after those that it reads from. Throws `invalid-argument`. */
export function planStages(
  graph: Graph,
  partitionsOf: (source: SourceNode) => number,
  partitions: number,
): Stage[] {
  const stages = new Map<SourceNode | OperatorNode, Stage>()
  const stageOf = ({ origin }: Path): Stage => {
    if ('operator' in origin) return stages.get(origin.operator) as Stage
    if (!stages.has(origin))
      stages.set(origin, sourceStage(origin, partitionsOf(origin), [...stages.values()]))
    return stages.get(origin) as Stage
  }
  const connect = (path: Path, to: Outlet['to']): void => {
    const port = 'port' in path.origin ? path.origin.port : 'results'
    stageOf(path).outlets.push({ port, steps: path.steps, to })
  }
  for (const operator of graph.operators) {
    // The first topic that is already partitioned by key sets the stage's number of partitions.
    const sources = operator.inputs.map(({ origin, isPartitioned }) =>
      isPartitioned && 'topic' in origin ? origin : undefined,
    )
    const first = sources.find((source) => source !== undefined)
    const partitionCount = first === undefined ? partitions : partitionsOf(first)
    const inputs = operator.inputs.map(({ steps }, i) => {
      const source = sources[i]
      return source !== undefined && partitionsOf(source) === partitionCount ? { source, steps } : undefined
    })
    const storedInputs = operator.inputs.map((path, i) => {
      const topic = inputs[i]?.source.topic.name
      return topic === undefined ? { stage: stageOf(path).record.name } : { topic }
    })
    const { name, shape } = operator
    const record = { name, shape, partitions: partitionCount, inputs: storedInputs, sinks: [], format }
    // A pre-aggregated total could not be passed on as the late events that it stands for.
    const usesLate = pathsOf(graph).some(
      ({ origin }) => 'port' in origin && origin.operator === operator && origin.port === 'late',
    )
    const combining = usesLate ? undefined : operator.combining
    for (const [input, path] of operator.inputs.entries())
      if (inputs[input] === undefined) connect(path, { stage: record, input, combining })
    stages.set(operator, { record, operator, inputs, outlets: [] })
  }
  for (const { path, topic } of graph.sinks) {
    connect(path, { sink: topic })
    stageOf(path).record.sinks.push(topic.name)
  }
  return checkedSize([...stages.values()])
}

/** A stage keeps the layout of its stored state, even if a new stage would get another. */
export function adoptLayout(wanted: readonly StageRecord[], existing: readonly StageRecord[]): void {
  for (const stage of wanted) {
    const before = existing.find(({ name }) => name === stage.name)?.shape
    if (before?.kind !== 'window' || stage.shape.kind !== 'window') continue
    const { hasPanes: _, ...shape } = stage.shape
    Object.assign(stage, { shape: before.hasPanes === true ? { ...shape, hasPanes: true } : shape })
  }
}

export function sourcesOf(graph: Graph): Set<SourceNode> {
  return new Set(pathsOf(graph).flatMap(({ origin }) => ('topic' in origin ? [origin] : [])))
}

function pathsOf({ operators, sinks }: Graph): Path[] {
  return [...operators.flatMap(({ inputs }) => inputs), ...sinks.map(({ path }) => path)]
}

function sourceStage(source: SourceNode, partitions: number, earlier: readonly Stage[]): Stage {
  const topic = source.topic.name
  const name = `from:${topic}`
  if (earlier.some(({ record }) => record.name === name))
    throw refusal(
      'invalid-argument',
      `from() is called twice for '${topic}'; call it once, and use that stream twice`,
    )
  const shape = { kind: 'source' } as const
  const record = { name, shape, partitions, inputs: [{ topic }], sinks: [], format }
  return { record, operator: undefined, inputs: [{ source, steps: [] }], outlets: [] }
}

function checkedSize(stages: Stage[]): Stage[] {
  const count = stages.reduce((sum, { record }) => sum + record.partitions, 0)
  if (count === 0)
    throw refusal(
      'invalid-argument',
      'the pipeline does nothing: it needs an operator with state, or to() to write its results to a topic',
    )
  if (count <= maxInstances) return stages
  const message = `the job's stages have ${count} partitions in total, but the limit is ${maxInstances}`
  throw refusal('invalid-argument', message)
}
