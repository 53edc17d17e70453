import type { Problem } from '../live/cluster-health.ts'
import { health, linkState, overall } from '../live/live-state.ts'
import { stateLine } from '../parts/state-link.tsx'
import { t } from '../text/language.ts'
import { isOnNode } from '../site.ts'

/** The cluster's state in one sentence, what it means, and for each member in trouble what to do. */
export function Verdict() {
  const { name, level, meaning, view } = overall.value
  const problems = linkState.value === 'live' ? (health.value?.problems ?? []) : []
  return (
    <section class={`verdict ${level}`} aria-live="polite" data-level={level} data-state={name}>
      <div>
        <h1>{stateLine()}</h1>
        <p class="dim">
          {t(meaning.key, meaning.values)}{' '}
          {name === 'attention' && (isOnNode || view !== 'health') ? (
            <a href={`#/${view}`}>{t('overall.see', { view: t(`nav.${view}`) })}</a>
          ) : null}
        </p>
      </div>
      {problems.length === 0 ? null : (
        <ul class="problems">
          {problems.map((problem) => (
            <ProblemLine key={problem.member} problem={problem} />
          ))}
        </ul>
      )}
    </section>
  )
}

function ProblemLine({ problem }: { readonly problem: Problem }) {
  const { member, what, toDo, detail } = problem
  return (
    <li>
      <span class="member-name">{t('member.name', { node: member })}</span>
      <span>
        {t(what.key, what.values)} <span class="dim">{t(toDo.key, toDo.values)}</span>
        {detail === undefined ? null : <div class="mono dim">{detail}</div>}
      </span>
    </li>
  )
}
