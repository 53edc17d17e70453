import { useCallback, useState } from 'preact/hooks'
import type { SagaStatus } from '../../../../src/blocks/transactions/sagas/saga-status.ts'
import { blocks } from '../../api/blocks.ts'
import { usePolled } from '../../live/polled.ts'
import { Badge } from '../../parts/badge.tsx'
import { Dialog } from '../../parts/dialog.tsx'
import { Facts } from '../../parts/facts.tsx'
import { ListPanel } from '../../parts/list-panel.tsx'
import { Panel } from '../../parts/panel.tsx'
import { PartProblem } from '../../parts/part-problem.tsx'
import { attempt } from '../../parts/toasts.tsx'
import { formatMoment } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

type Action = SagaStatus['actions'][number]

/** The decision, what each party has said, and only those actions that are safe. */
export function TransactionView({ name, id }: { readonly name: string; readonly id: string }) {
  const { value, problem, refresh } = usePolled(
    useCallback(() => blocks.transactions.show({ name, id }), [name, id]),
  )
  const [asked, setAsked] = useState<Action>()
  const carryOut = async (action: Action) => {
    setAsked(undefined)
    await attempt(() => blocks.transactions[action]({ name, id }).then(() => () => t('accepted')))
    refresh()
  }
  return (
    <>
      <div class="view-head">
        <a href="#/transactions">{t('back')}</a>
        <h1 class="break">{`${name} ${id}`}</h1>
        <span class="actions button-row">
          {value?.actions.map((action) => (
            <button key={action} class="button" type="button" onClick={() => setAsked(action)}>
              {t(action)}
            </button>
          ))}
        </span>
      </div>
      <PartProblem problem={problem} />
      {value === undefined ? null : <Details {...value} />}
      {asked === undefined ? null : (
        <Dialog
          title={`${name} ${id}`}
          confirmText={t(asked)}
          isDangerous={asked !== 'retry'}
          onConfirm={() => void carryOut(asked)}
          onClose={() => setAsked(undefined)}
        >
          <p>{t(`${asked}Meaning`)}</p>
        </Dialog>
      )}
    </>
  )
}

export function StateBadge({ state, parked }: SagaStatus) {
  if (parked !== undefined) return <Badge tone="bad">{t('parked')}</Badge>
  return <Badge tone={state === 'running' || state === 'completed' ? 'ok' : 'warn'}>{t(state)}</Badge>
}

function Details(status: SagaStatus) {
  const { kind, atMs, decision, error, parked, steps } = status
  return (
    <>
      <Panel title={<StateBadge {...status} />} note={kind} isPadded>
        <Facts
          of={[
            [t('since'), formatMoment(atMs, locale.value)],
            [t('decision'), t(decision ?? 'undecided')],
            [t('because'), error],
            [t('parkedAt'), parked],
          ]}
        />
      </Panel>
      <ListPanel
        title={t('steps')}
        test="steps"
        items={steps}
        keyOf={({ name }) => name}
        columns={[
          [t('step'), ({ name }) => name, 'break'],
          [t('state'), ({ state }) => t(state)],
          [t('attempts'), ({ attempts }) => attempts, 'number'],
          [t('due'), ({ dueMs }) => dueMs && formatMoment(dueMs, locale.value)],
          [t('answer'), (step) => step.error, 'break'],
        ]}
      />
    </>
  )
}
