import type { StageDescription } from '../../api/types.ts'
import { Badge, Label } from '../../parts/badge.tsx'
import { Panel } from '../../parts/panel.tsx'
import { numbers, Table } from '../../parts/table.tsx'
import { formatDuration, formatMoment, formatPercent, formatRate, none } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { count, size } from '../topics/figures.ts'
import { graphLayout } from './graph-layout.ts'
import { t } from './text.ts'

const laneWidth = 14

const figures = {
  rate: ({ eventsPerSecond }) => formatRate(eventsPerSecond, locale.value),
  inOut: ({ eventsIn, eventsOut }) => `${count(eventsIn)} / ${count(eventsOut)}`,
  lag: ({ lag }) => count(lag),
  backlog: ({ backlogBytes }) => size(backlogBytes),
  late: ({ eventsLate }) => count(eventsLate),
  bad: ({ eventsBad }) => count(eventsBad),
  stateSize: ({ stateBytes }) => size(stateBytes),
  busy: ({ busy }) => formatPercent(busy, locale.value),
  watermark: ({ watermarkMs }) =>
    watermarkMs === undefined ? none : formatMoment(watermarkMs, locale.value),
} satisfies Readonly<Record<string, (totals: StageDescription['totals']) => string>>

const figureNames = Object.keys(figures) as (keyof typeof figures)[]

/** Topics and stages from top to bottom, with the figures of each stage. */
export function JobGraph({ stages }: { readonly stages: readonly StageDescription[] }) {
  const { rows, arrows } = graphLayout(stages)
  return (
    <Panel title={t('graph')} isPadded>
      <div class="job-graph">
        {rows.map((row, i) => (
          <div key={i} class="job-row" style={{ gridRow: `${i + 1}` }}>
            {'stage' in row ? (
              <Stage stage={row.stage} slowest={newSlowest(row.stage, stages)} />
            ) : (
              <a class="job-topic break" href={`#/topics/${row.topic}`}>
                <span class="dim">{t('topic')}</span> <span class="mono">{row.topic}</span>
              </a>
            )}
          </div>
        ))}
        {arrows.map(({ from, to, lane }) => (
          <span
            key={`${from} ${to}`}
            class={lane === 0 ? 'job-arrow straight' : 'job-arrow beside'}
            style={{ gridRow: `${from + 1} / ${to + 1}`, width: `${lane * laneWidth}px` }}
          />
        ))}
      </div>
    </Panel>
  )
}

/** A partition holds all later stages back too, but is named at the first only. */
function newSlowest(stage: StageDescription, stages: readonly StageDescription[]) {
  const isSame = ({ slowest }: StageDescription): boolean =>
    slowest?.topic === stage.slowest?.topic && slowest?.partition === stage.slowest?.partition
  return stages.find(isSame) === stage ? stage.slowest : undefined
}

function Stage({ stage, slowest }: { readonly stage: StageDescription } & Pick<StageDescription, 'slowest'>) {
  const { name, kind, inputs, pressure, totals, instances } = stage
  const names = inputs.map((from) => ('topic' in from ? from.topic : from.stage)).join(', ')
  return (
    <div class={`job-stage ${pressure}`} data-stage={name}>
      <div class="job-stage-head">
        <strong class="mono break">{name}</strong>
        <Label>{kind}</Label>
        <span class="dim break">{t('reads', { names })}</span>
        {pressure === 'none' ? null : (
          <Badge tone={pressure === 'origin' ? 'bad' : 'warn'}>{t(`pressure.${pressure}`)}</Badge>
        )}
      </div>
      <dl>
        {figureNames.map((figure) => (
          <div key={figure} data-figure={figure}>
            <dt class="dim">{t(figure)}</dt>
            <dd>{figures[figure](totals)}</dd>
          </div>
        ))}
      </dl>
      {slowest === undefined ? null : <Slowest slowest={slowest} />}
      <details>
        <summary>{t('partitions', { count: instances.length })}</summary>
        <Table
          hasCards
          heads={[t('partition'), t('process'), ...figureNames.map((figure) => numbers(t(figure)))]}
        >
          {instances.map((instance) => (
            <tr key={instance.partition}>
              <td data-head={t('partition')}>{instance.partition}</td>
              <td class="break" data-head={t('process')}>
                {instance.owner ?? none}
              </td>
              {figureNames.map((figure) => (
                <td key={figure} class="number" data-head={t(figure)}>
                  {figures[figure](instance)}
                </td>
              ))}
            </tr>
          ))}
        </Table>
      </details>
    </div>
  )
}

function Slowest({ slowest }: { readonly slowest: NonNullable<StageDescription['slowest']> }) {
  const { topic, partition, behindMs } = slowest
  if (behindMs === undefined) return <p class="notice warn break">{t('silent', { topic, partition })}</p>
  // One partition is always a little behind.
  if (behindMs < 1_000) return null
  return (
    <p class="dim break">{t('behind', { topic, partition, time: formatDuration(behindMs, locale.value) })}</p>
  )
}
