import { addressOfSearch } from '../route.ts'
import { t } from '../views/traces/text.ts'

/** Leads to the traces in which something took part. */
export function TraceLink({ search }: { readonly search: Readonly<Record<string, string>> }) {
  return (
    <a class="button small" href={addressOfSearch('traces', { ...search, outcome: 'all' })}>
      {t('traces')}
    </a>
  )
}
