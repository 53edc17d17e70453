import { runSimTask, type SimTask } from './sim-task.ts'

// The child process of `althing sim`. It runs each seed that it is sent, and ends with its parent.
process.on('message', (task: SimTask) => {
  void runSimTask(task).then(
    (report) => process.send?.({ report }),
    (error: unknown) =>
      process.send?.({ error: error instanceof Error ? (error.stack ?? error.message) : String(error) }),
  )
})
process.on('disconnect', () => process.exit())
