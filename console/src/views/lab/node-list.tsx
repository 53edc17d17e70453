import { computed } from '@preact/signals'
import { useMemo } from 'preact/hooks'
import { type LabRun, type LogEntry, type NodeState, stateAt } from '../../../../src/testing/lab/lab-run.ts'
import { Badge } from '../../parts/badge.tsx'
import { describeFields, targetName } from './describe.ts'
import { nowMs } from './player.ts'
import { chosen } from './runs.ts'
import { roleName, t } from './text.ts'

const rankTones = { leads: 'accent', unsettled: 'warn', follows: 'plain' } as const
const maxEntries = 4
/** A ballot of Paxos is too long for an entry's corner. Only its label has it. */
const termMax = 999

/** What each node knows at the present time. */
export function NodeList({ run }: { readonly run: LabRun }) {
  return (
    <ol class="lab-nodes" aria-label={t('nodes')}>
      {run.states.map((_, index) => (
        <NodeRow run={run} node={index + 1} />
      ))}
    </ol>
  )
}

function NodeRow({ run, node }: { readonly run: LabRun; readonly node: number }) {
  // The time changes with each frame. The row is drawn again only when the state changes.
  const state = useMemo(() => computed(() => stateAt(run, node, nowMs.value)), [run, node]).value
  if (state === undefined) return null
  const isDown = state.status === 'down'
  return (
    <li data-status={state.status} data-rank={state.rank}>
      <button
        class="lab-node"
        type="button"
        aria-label={targetName(node)}
        aria-pressed={chosen.value === node}
        onClick={() => (chosen.value = node)}
      >
        {node}
      </button>
      <div class="lab-node-head">
        <Badge tone={isDown ? 'bad' : rankTones[state.rank]}>
          {isDown ? t('down') : roleName(state.role)}
        </Badge>
        <Log entries={state.log} />
      </div>
      <div class="lab-fields">
        <span>{describeFields(state.fields)}</span>{' '}
        <span class="lab-trouble">{isDown ? '' : troubleOf(state)}</span>
      </div>
    </li>
  )
}

function troubleOf({ status, isLying, cutFrom, slowTo }: NodeState): string {
  return [
    isLying ? t('lying') : '',
    status === 'cut' ? t('cutOff') : cutFrom.length > 0 ? t('cutFrom', { nodes: cutFrom.join() }) : '',
    slowTo.length > 0 ? t('slowTo', { nodes: slowTo.join() }) : '',
  ]
    .filter((each) => each !== '')
    .join(' · ')
}

function Log({ entries }: { readonly entries: readonly LogEntry[] }) {
  const hidden = entries.length - maxEntries
  return (
    <span class="lab-log">
      {hidden > 0 ? <span class="dim">+{hidden}</span> : null}
      {entries.slice(-maxEntries).map(({ text, term, isCommitted }) => {
        const label = t(isCommitted ? 'entry.committed' : 'entry.open', {
          text: text || t('entry.own'),
          term,
        })
        return (
          <span role="img" aria-label={label} title={label} data-committed={isCommitted}>
            {text || '·'}
            <sub>{term > termMax ? '' : term}</sub>
          </span>
        )
      })}
    </span>
  )
}
