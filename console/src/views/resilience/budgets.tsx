import type { BudgetUsage } from '../../../../src/blocks/resilience/budgets/budget-usage.ts'
import { blocks } from '../../api/blocks.ts'
import { usePolled } from '../../live/polled.ts'
import { ListPanel } from '../../parts/list-panel.tsx'
import { PartProblem } from '../../parts/part-problem.tsx'
import { ShareBar } from '../../parts/share-bar.tsx'
import { formatCount, formatLength, formatPercent } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

/** Each budget's use and waiters, and the keys that use most. */
export function Budgets() {
  const { value = [], problem } = usePolled(blocks.resilience.budgets)
  const count = (amount: number): string => formatCount(amount, locale.value)
  const rate = ({ limit }: BudgetUsage): string =>
    t('rate', { count: limit.tokens, period: formatLength(limit.everyMs, locale.value) })
  return (
    <>
      <PartProblem problem={problem} />
      <ListPanel
        title={t('budgets')}
        note={t('lastPeriod')}
        test="budgets"
        items={value}
        keyOf={({ name }) => name}
        columns={[
          [t('name'), ({ name }) => name, 'break'],
          [t('limit'), rate],
          [
            t('tokens'),
            ({ tokens, limit }) => <ShareBar count={tokens} max={Math.max(tokens, limit.tokens)} />,
          ],
          [t('calls'), ({ requests }) => count(requests), 'number'],
          [t('throttled'), ({ throttled }) => count(throttled), 'number'],
          [t('waiting'), ({ waiting }) => count(waiting), 'number'],
        ]}
      />
      {value.map(({ name, tokens: total, keys }) => (
        <ListPanel
          key={name}
          title={t('largestKeys', { name })}
          test="budget-keys"
          items={keys}
          keyOf={({ key }) => key}
          columns={[
            [t('oneKey'), ({ key }) => key || t('noKey'), 'break'],
            [t('tokens'), ({ tokens }) => <ShareBar count={tokens} max={total} />],
            [t('share'), ({ tokens }) => formatPercent(tokens / (total || 1), locale.value), 'number'],
            [t('waiting'), ({ waiting }) => count(waiting), 'number'],
          ]}
        />
      ))}
    </>
  )
}
