import type { PolicySummary } from '../../api/types.ts'
import { clusterNowMs } from '../../live/live-state.ts'
import { Badge } from '../../parts/badge.tsx'
import { Panel } from '../../parts/panel.tsx'
import { formatCount, formatDuration } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import type { Order, PolicyOrder } from './order-dialog.tsx'
import { t } from './text.ts'

interface PolicyProps {
  readonly policy: PolicySummary
}

/** One policy: what it refuses and why comes first. */
export function PolicyPanel({ policy, onOrder }: PolicyProps & { readonly onOrder: (order: Order) => void }) {
  const { name, instances, forced, limit } = policy
  const orders: readonly (readonly [PolicyOrder, string])[] = [
    ...(forced === undefined
      ? ([
          ['stop', '10m'],
          ['allow', '10m'],
        ] as const)
      : ([['release', '']] as const)),
    ...(limit === undefined ? [] : ([['changeLimit', String(limit.calls)]] as const)),
  ]
  return (
    <div data-policy={name}>
      <Panel
        title={<span class="mono break">{name}</span>}
        note={t('instances', { count: instances })}
        end={
          <span class="button-row">
            {orders.map(([kind, value]) => (
              <button
                key={kind}
                class="button small"
                type="button"
                onClick={() => onOrder({ kind, name, value })}
              >
                {t(kind)}
              </button>
            ))}
          </span>
        }
      >
        <div class="panel-body">
          <Troubles policy={policy} />
        </div>
        <div class="panel-body">
          <Facts policy={policy} />
        </div>
      </Panel>
    </div>
  )
}

function Troubles({ policy }: PolicyProps) {
  const { forced, refusing, open, instances, alone, seenBy, problem } = policy
  const time = (ms: number): string => formatDuration(Math.max(0, ms), locale.value)
  const lines = [
    ...(forced === undefined
      ? []
      : [
          t(`forced.${forced.state}`, { by: forced.by, left: time(forced.untilMs - clusterNowMs.value) }),
          forced.reason,
        ]),
    ...refusing.map(({ by, instances: count, sinceMs }) =>
      t(`refusing.${by}`, { count, since: time(clusterNowMs.value - sinceMs) }),
    ),
    open > 0 ? t('open', { open, count: instances }) : undefined,
    alone.length > 0 ? t('alone', { programs: alone.join(', ') }) : undefined,
    open > 0 && alone.length === 0 && seenBy.length > 0
      ? t('seenBy', { programs: seenBy.join(', ') })
      : undefined,
    open > 0 && problem !== undefined ? t('problem', { problem }) : undefined,
  ].filter((line) => line !== undefined)
  if (lines.length === 0) return <Badge tone="ok">{t('allWell')}</Badge>
  return (
    <ul class="plain" data-test="troubles">
      {lines.map((line) => (
        <li key={line} class="break">
          {line}
        </li>
      ))}
    </ul>
  )
}

function Facts({ policy }: PolicyProps) {
  const { calls, failures, retries, refused, fallbacks, limit } = policy
  const count = (value: number): string => formatCount(value, locale.value)
  const facts = [
    [t('calls'), count(calls)],
    [t('failures'), count(failures)],
    [t('retries'), count(retries)],
    [t('refused'), count(refused)],
    [t('fallbacks'), count(fallbacks)],
    ...(limit === undefined
      ? []
      : [
          [
            t('limit'),
            t(limit.isShared ? 'limitShared' : 'limitEach', {
              calls: limit.calls,
              every: String(limit.every),
            }),
          ],
        ]),
  ]
  return (
    <dl class="facts">
      {facts.map(([name, value]) => (
        <>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </>
      ))}
    </dl>
  )
}
