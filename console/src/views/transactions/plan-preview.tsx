import { numbers, Table } from '../../parts/table.tsx'
import type { Plan } from './actions.ts'
import { t } from './text.ts'

const stepsMax = 50

/** Which steps an action would run again. */
export function PlanPreview({ steps, sum, hasMore, drops = [] }: Plan) {
  const mark = (count: number) => (count === 0 ? '' : sum === undefined ? '✓' : count)
  return (
    <div class="dry-run" data-test="preview">
      {sum && <p class="break">{t('bulkPreview', sum)}</p>}
      {hasMore === true ? <p class="notice warn">{t('bulkMore')}</p> : null}
      {drops.length === 0 ? null : (
        <p class="notice warn break">{t('drops', { names: drops.slice(0, stepsMax).join(', ') })}</p>
      )}
      {steps.some(({ repeats }) => repeats > 0) ? null : <p>{t('noRepeats')}</p>}
      {steps.length === 0 ? null : (
        <Table heads={[t('step'), numbers(t('repeats')), numbers(t('keeps'))]}>
          {steps.slice(0, stepsMax).map(({ name, repeats, keeps }) => (
            <tr key={name}>
              <td class="break">{name}</td>
              <td class="number">{mark(repeats)}</td>
              <td class="number">{mark(keeps)}</td>
            </tr>
          ))}
        </Table>
      )}
      {steps.length > stepsMax ? (
        <p class="dim">{t('moreSteps', { count: steps.length - stepsMax })}</p>
      ) : null}
    </div>
  )
}
