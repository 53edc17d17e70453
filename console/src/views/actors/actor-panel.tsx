import { useCallback } from 'preact/hooks'
import { blocks } from '../../api/blocks.ts'
import { usePolled } from '../../live/polled.ts'
import { Facts } from '../../parts/facts.tsx'
import { Panel } from '../../parts/panel.tsx'
import { PartProblem } from '../../parts/part-problem.tsx'
import { SearchFields } from '../../parts/search-fields.tsx'
import { search } from '../../route.ts'
import { t } from './text.ts'

/** Looks up the actor whose id stands in the address. */
export function ActorPanel({ name }: { readonly name: string }) {
  const { id = '' } = search.value
  return (
    <Panel title={t('find')} note={t('findNote')} isPadded>
      <SearchFields fields={[{ name: 'id', label: t('id') }]} />
      {id === '' ? null : <StoredActor key={id} name={name} id={id} />}
    </Panel>
  )
}

function StoredActor({ name, id }: { readonly name: string; readonly id: string }) {
  const { value, problem } = usePolled(useCallback(() => blocks.actors.show({ name, id }), [name, id]))
  if (value === undefined) return <PartProblem problem={problem} />
  const { partition, host, tells, parts } = value
  return (
    <div class="stored-actor" data-test="actor">
      <PartProblem problem={problem} />
      <Facts
        of={[
          [t('partition'), String(partition)],
          [t('host'), host === null ? t('hostless') : `${host.program} (${host.address})`],
          [t('token'), host?.token.toString()],
          [t('tells'), String(tells)],
        ]}
      />
      {parts.map(({ name, key, json }) => (
        <section key={name}>
          <h3 class="break">
            {name} <span class="dim mono">{key}</span>
          </h3>
          {json === null ? (
            <p class="dim">{t('notStored')}</p>
          ) : (
            <pre class="job-state notice mono">{json}</pre>
          )}
        </section>
      ))}
    </div>
  )
}
