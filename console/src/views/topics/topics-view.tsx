import { subject } from '../../route.ts'
import { TopicList } from './topic-list.tsx'
import { TopicView } from './topic-view.tsx'

/** All topics, or the one that the address names. */
export function TopicsView() {
  const name = subject.value
  return name === '' ? <TopicList /> : <TopicView key={name} name={name} />
}
