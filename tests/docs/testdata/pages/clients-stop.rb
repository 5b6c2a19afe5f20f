# Stops blocks of the page's permit.rb for clients.sh. It prints only what goes wrong.
require "./permit"

PERMIT = Permit.new("stop", capacity: 1)

def expect(what, got, want)
  abort "#{what}: got #{got.inspect}, want #{want.inspect}" unless got == want
end

def error_of
  yield
  nil
rescue Exception => e
  e.class
end

def held? = `semctl info stop --json`.include?('"in_use":1,')

# Like a transaction of the gem pg, it commits unless it sees an exception.
def transaction(steps)
  yield
rescue Exception
  steps << :rollback
  raise
ensure
  steps << :commit unless steps.include?(:rollback)
end

# SIGTERM arrives in the middle of a transaction.
steps = []
error = error_of do
  PERMIT.hold do
    transaction(steps) do
      Process.kill("TERM", Process.pid)
      sleep
    rescue StandardError
      steps << :plain_rescue
    end
  ensure
    steps << :clean_up_with_permit if held?
  end
end
expect("steps after SIGTERM", steps, %i[rollback clean_up_with_permit])
expect("error after SIGTERM", error, SignalException)

# The caller is interrupted as it begins to wait for the block's thread, which has hardly had a chance to start.
interrupter = TracePoint.new(:c_call) do |call|
  next unless call.defined_class == Thread && call.method_id == :join

  interrupter.disable
  raise Interrupt
end
interrupter.enable(target_thread: Thread.current)
expect("error after an early interrupt", error_of { PERMIT.hold { sleep } }, Interrupt)

# At exit, Ruby kills both the caller's thread and the block's. The caller must not interrupt the clean-up that has then begun.
working = Queue.new
cleaning = Queue.new
Thread.new do
  PERMIT.hold do
    Thread.current.define_singleton_method(:raise) do |*error|
      cleaning.pop # delays the caller until the clean-up has begun
      super(*error)
    end
    working << true
    sleep
  ensure
    cleaning << true
    expect("error in the clean-up at exit", error_of { sleep 0.2 }, nil)
  end
end
working.pop
