// The landing page, in VitePress's home layout.
import type { Language } from '../scripts/docs/addresses.ts'
import { linkTo, withFrontmatter } from './pages.ts'

const english = {
  slogan: 'Work that survives crashes and deploys',
  tagline:
    'Durable workflows, AI agents, queues, actors, cron, caches and locks for TypeScript. One library, on the PostgreSQL or Redis that you already run.',
  tutorial: 'Get started',
  whichBlock: 'Which block do I need?',
  example: 'A workflow that survives a kill',
  /** By the name of the guide. */
  features: {
    workflows: [
      'Durable workflows',
      'Write a function with steps. It continues after a crash, waits for months, and rolls back when it fails.',
    ],
    'ai-sdk': [
      'AI agents',
      'Keep the AI SDK. Each model call and tool call is stored, and the answer streams to the browser.',
    ],
    queues: [
      'Job queues',
      'Retries, priorities and limits for each customer. A job can commit with your SQL.',
    ],
    actors: ['Actors', 'Give each user or device its own durable state and timers.'],
    cron: ['Cron', 'Define a schedule in every process. Only one of them runs it.'],
    cache: ['Caches', 'Serve reads from memory, and invalidate them in every process.'],
    locks: ['Locks', 'Wait in order, and stop a stale holder with a fencing token.'],
    testing: [
      'A simulator for your code',
      'Break networks, disks and clocks in an ordinary test. A seed replays the failure.',
    ],
  },
}

const chinese: typeof english = {
  slogan: '经得起崩溃和部署的任务',
  tagline:
    '面向 TypeScript 的持久化工作流、AI 智能体、队列、Actor、定时任务、缓存和锁。只需一个库，运行在你已有的 PostgreSQL 或 Redis 上。',
  tutorial: '快速开始',
  whichBlock: '我需要哪个构件？',
  example: '进程被杀也能继续的工作流',
  features: {
    workflows: ['持久化工作流', '写一个由步骤组成的函数。它在崩溃后继续，可以等待数月，失败时回滚。'],
    'ai-sdk': ['AI 智能体', '照常使用 AI SDK。每次模型调用和工具调用都会保存，回答流式发送到浏览器。'],
    queues: ['作业队列', '重试、优先级和按客户的限额。作业可以随你的 SQL 一起提交。'],
    actors: ['Actor', '让每个用户或设备拥有自己的持久状态和定时器。'],
    cron: ['定时任务', '在每个进程中定义计划，只有一个进程运行它。'],
    cache: ['缓存', '从内存读取，并在所有进程中失效。'],
    locks: ['锁', '按顺序等待，用防护令牌拦住过期的持有者。'],
    testing: ['用模拟器测试你的代码', '在普通测试里制造网络、磁盘和时钟故障。用种子即可重放失败。'],
  },
}

export function landingPage(language: Language, example: string): string {
  const text = language === 'en' ? english : chinese
  const actions = [
    { text: text.tutorial, link: linkTo('docs/start/tutorial.md', language) },
    { text: text.whichBlock, link: linkTo('docs/start/which-block.md', language), theme: 'alt' },
  ]
  const features = Object.entries(text.features).map(([guide, [title, details]]) => ({
    title,
    details,
    link: linkTo(`docs/guides/${guide}.md`, language),
  }))
  const hero = { name: 'Althing', text: text.slogan, tagline: text.tagline, image: '/icon.svg', actions }
  return withFrontmatter(
    { layout: 'home', title: text.slogan, search: false, hero, features },
    `## ${text.example}\n\n\`\`\`ts\n${example}\`\`\`\n`,
  )
}
