import { blocks } from '../../api/blocks.ts'
import { usePolled } from '../../live/polled.ts'
import { ListPanel } from '../../parts/list-panel.tsx'
import { Empty } from '../../parts/panel.tsx'
import { ViewHead } from '../../parts/view-head.tsx'
import { addressOfSearch, search, subject } from '../../route.ts'
import { formatMoment } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { t } from './text.ts'
import { StateBadge, TransactionView } from './transaction-view.tsx'

/** All that have not ended, or the one that the address names. */
export function TransactionsView() {
  const { name, id } = search.value
  return name === undefined || id === undefined ? (
    <Unfinished />
  ) : (
    <TransactionView key={subject.value} name={name} id={id} />
  )
}

function Unfinished() {
  const { value, problem } = usePolled(blocks.transactions.list)
  return (
    <>
      <ViewHead title={t('title')} about={t('about')} problem={problem} />
      {value?.counts.length === 0 ? (
        <section class="panel">
          <Empty text={t('none')} />
        </section>
      ) : null}
      <ListPanel
        title={t('byName')}
        test="counts"
        items={value?.counts ?? []}
        keyOf={({ name }) => name}
        columns={[
          [t('name'), ({ name }) => name, 'break'],
          [t('open'), ({ open }) => open, 'number'],
          [t('failing'), ({ failing }) => failing, 'number'],
          [t('parked'), ({ parked }) => parked, 'number'],
        ]}
      />
      <ListPanel
        title={t('open')}
        note={t('order')}
        test="transactions"
        items={value?.transactions ?? []}
        keyOf={({ name, id }) => `${name}\n${id}`}
        columns={[
          ['ID', ({ name, id }) => <a href={addressOfSearch('transactions', { name, id })}>{id}</a>, 'break'],
          [t('name'), ({ name, kind }) => `${name} (${kind})`, 'break'],
          [t('state'), (each) => <StateBadge {...each} />],
          [t('since'), ({ atMs }) => formatMoment(atMs, locale.value)],
          [t('step'), ({ openSteps }) => openSteps.join(', '), 'break'],
        ]}
      />
    </>
  )
}
