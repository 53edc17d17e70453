import type { CounterTotal } from '../../api/types.ts'
import { Panel } from '../../parts/panel.tsx'
import { numbers, Table } from '../../parts/table.tsx'
import { formatCount } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'

/** What programs count: orders a minute. */
export function Figures({ figures }: { readonly figures: readonly CounterTotal[] }) {
  if (figures.length === 0) return null
  const number = (value: number): string => formatCount(value, locale.value)
  return (
    <Panel title={t('figures')}>
      <Table hasCards test="figures" heads={[t('figure'), numbers(t('lastMinute')), numbers(t('total'))]}>
        {figures.slice(0, maxShown).map(({ name, service, labels, lastMinute, total }) => (
          <tr key={JSON.stringify([name, service, labels])} data-figure={name}>
            <td class="break">
              <span class="mono">{name}</span>{' '}
              {Object.entries(labels)
                .map(([label, value]) => `${label}=${value}`)
                .join(', ')}
              <div class="dim">{service}</div>
            </td>
            <td class="number" data-head={t('lastMinute')}>
              {number(lastMinute)}
            </td>
            <td class="number" data-head={t('total')}>
              {number(total)}
            </td>
          </tr>
        ))}
      </Table>
    </Panel>
  )
}

const maxShown = 50
