import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useEffect } from 'preact/hooks'
import { blocks } from '../../api/blocks.ts'
import { ApiError } from '../../api/client.ts'
import { Field } from '../../parts/field.tsx'
import { Panel } from '../../parts/panel.tsx'
import { TraceLink } from '../../parts/trace-link.tsx'
import { search } from '../../route.ts'
import { formatClock, formatLatency } from '../../text/format.ts'
import { locale } from '../../text/language.ts'
import { RouteAttempts } from './route-attempts.tsx'
import { t } from './text.ts'

type Explanation = Awaited<ReturnType<typeof blocks.gateway.why>>

const requestId = signal('')
const found = signal<Explanation | string | undefined>(undefined)

/** Asks the gateways for the way of one request, and shows it. */
export async function explainRequest(id: string): Promise<void> {
  requestId.value = id
  try {
    found.value = await blocks.gateway.why({ request: id })
  } catch (error) {
    const isUnknown = error instanceof ApiError && error.code === 'not-found'
    found.value = isUnknown ? t('unknown') : error instanceof ApiError ? error.message : String(error)
  }
}

export function RequestSearch() {
  const id = requestId.value.trim()
  const linked = search.value['request']
  useEffect(() => {
    if (linked !== undefined) void explainRequest(linked)
  }, [linked])
  const submit = (event: Event): void => {
    event.preventDefault()
    if (id !== '') void explainRequest(id)
  }
  return (
    <Panel title={t('ask')} note={t('askNote')} isPadded>
      <form class="request-search" onSubmit={submit}>
        <Field
          label={t('id')}
          value={requestId.value}
          placeholder={t('idHint')}
          isMonospace
          onInput={(value) => {
            requestId.value = value
          }}
        />
        <button class="button" type="submit" disabled={id === ''}>
          {t('find')}
        </button>
      </form>
      <div aria-live="polite">
        {typeof found.value === 'string' ? <p class="notice">{found.value}</p> : null}
        {typeof found.value === 'object' ? <Found request={found.value} /> : null}
      </div>
    </Panel>
  )
}

function Found({ request }: { readonly request: Explanation }) {
  const { method, host, path, atMs, client, rule, service, attempts, refusal, status, end } = request
  const took = formatLatency(request.durationMs, locale.value)
  const facts: readonly (readonly [Parameters<typeof t>[0], ComponentChildren])[] = [
    ['request', `${method} ${host}${path}`],
    ['came', formatClock(atMs, locale.value)],
    ['client', client === '' ? undefined : client],
    ['rule', rule ?? t('noRule')],
    ['service', service],
    ['route', <RouteAttempts attempts={attempts} />],
    ['refused', refusal],
    ['status', status === 0 ? undefined : String(status)],
    ['took', end === undefined ? `${took} (${t('open')})` : took],
    ['gateway', request.gateway],
    ['trace', <TraceLink search={{ attribute: `althing.request.id=${request.requestId}` }} />],
  ]
  return (
    <dl class="facts" data-test="explained">
      {facts.map(([key, value]) =>
        value === undefined ? null : (
          <>
            <dt>{t(key)}</dt>
            <dd class={typeof value === 'string' ? 'mono' : undefined}>{value}</dd>
          </>
        ),
      )}
    </dl>
  )
}
