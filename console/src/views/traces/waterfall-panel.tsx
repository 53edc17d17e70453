import { useState } from 'preact/hooks'
import type { Span } from '../../api/types.ts'
import { Panel } from '../../parts/panel.tsx'
import { formatCount, formatLatency } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { SpanDetails } from './span-details.tsx'
import { t } from './text.ts'
import type { Trace } from './trace-view.tsx'
import { aboutOf } from './span-about.ts'
import { type FoldedRow, joinedStretches, type SpanRow, waterfallRows } from './waterfall.ts'

/** The time that the whole picture is wide. */
interface Scale {
  readonly startMs: number
  readonly lengthMs: number
}

const depthShownMax = 12

/** When each operation ran, below the one that led to it. */
export function WaterfallPanel({ trace }: { readonly trace: Trace }) {
  const [opened, setOpened] = useState<ReadonlySet<string>>(new Set())
  const [chosen, setChosen] = useState<string>()
  const { spans, path } = trace
  const scale = scaleOf(spans)
  const open = (folded: readonly Span[]): void =>
    setOpened(new Set([...opened, ...folded.map(({ spanId }) => spanId)]))
  return (
    <Panel title={t('path')} note={t('pathNote')}>
      <ol class="waterfall" data-test="waterfall">
        {waterfallRows(spans, path, opened).map((row) =>
          row.kind === 'folded' ? (
            <Folded key={`+${row.spans[0]?.spanId}`} row={row} onOpen={() => open(row.spans)} />
          ) : (
            <li key={row.span.spanId} data-span={row.span.name}>
              <Operation
                row={row}
                scale={scale}
                isChosen={row.span.spanId === chosen}
                onChoose={() => setChosen(row.span.spanId === chosen ? undefined : row.span.spanId)}
              />
              {row.span.spanId === chosen ? <SpanDetails span={row.span} startMs={scale.startMs} /> : null}
            </li>
          ),
        )}
      </ol>
    </Panel>
  )
}

function scaleOf(spans: readonly Span[]): Scale {
  const startMs = spans.reduce((least, span) => Math.min(least, span.startMs), Infinity)
  const endMs = spans.reduce((most, span) => Math.max(most, span.startMs + span.durationMs), 0)
  return { startMs, lengthMs: Math.max(endMs - startMs, 0.001) }
}

function indent(depth: number) {
  return { paddingInlineStart: `${Math.min(depth, depthShownMax) * 12}px` }
}

function Folded({ row, onOpen }: { readonly row: FoldedRow; readonly onOpen: () => void }) {
  const longestMs = row.spans.reduce((most, { durationMs }) => Math.max(most, durationMs), 0)
  return (
    <li>
      <button class="span-row folded" type="button" onClick={onOpen}>
        <span style={indent(row.depth)}>
          {t('folded', {
            count: formatCount(row.spans.length, locale.value),
            ms: formatLatency(longestMs, locale.value),
          })}
        </span>
      </button>
    </li>
  )
}

interface OperationProps {
  readonly row: SpanRow
  readonly scale: Scale
  readonly isChosen: boolean
  readonly onChoose: () => void
}

function Operation({ row: { span, depth, waited }, scale, isChosen, onChoose }: OperationProps) {
  const { name, service, startMs, durationMs, error } = span
  const percent = (ms: number): string => `${(100 * ms) / scale.lengthMs}%`
  const place = (fromMs: number, lengthMs: number) => ({
    insetInlineStart: percent(fromMs - scale.startMs),
    width: percent(lengthMs),
  })
  return (
    <button
      class={error === undefined ? 'span-row' : 'span-row bad'}
      type="button"
      aria-expanded={isChosen}
      onClick={onChoose}
    >
      <span class="span-name" style={indent(depth)}>
        <b>{name}</b> {aboutOf(span)} <span class="dim">{service}</span>
      </span>
      <span class="span-time" aria-hidden="true">
        <i style={place(startMs, durationMs)} />
        {joinedStretches(waited, scale.lengthMs / 500).map((stretch) => (
          <i
            key={stretch.startMs}
            class="waited"
            style={place(stretch.startMs, stretch.endMs - stretch.startMs)}
          />
        ))}
      </span>
      <span class="number nowrap">{formatLatency(durationMs, locale.value)}</span>
    </button>
  )
}
