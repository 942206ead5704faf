# frozen_string_literal: true

# A producer or a worker for the failover matrix: `jobs.rb sidekiq (producer | worker)`.
# tests/tests/failover/matrix/application.rs describes the environment and the output.

require 'sidekiq/cli' if ARGV[1] == 'worker'
require 'sidekiq'

def report(event, text)
  $stdout.syswrite("#{event} #{text.to_s.tr("\n", ' ')}\n")
end

password = ENV.fetch('PASSWORD')
nodes = ENV.fetch('NODES').split(',')
sentinels = nodes.map { |node| %i[host port].zip(node.split(':')).to_h.merge(password: password) }
target = ENV.fetch('MODE') == 'sentinel' ? { url: 'redis://mymaster', sentinels: sentinels } : { url: "redis://#{nodes[0]}" }
Redis.silence_deprecations = true
Redis.sadd_returns_boolean = false
Sidekiq.redis = target.merge(password: password)
Sidekiq.logger = Sidekiq::Logger.new($stderr, level: :warn)
Sidekiq.error_handlers.replace([->(error, _context) { report('error', error.inspect) }])

# Reports that it has run.
class Job
  include Sidekiq::Worker
  sidekiq_options queue: ENV.fetch('QUEUE')

  def perform(job)
    report('done', job)
  end
end

if ARGV[1] == 'worker'
  Sidekiq::CLI.instance.parse(['--require', __FILE__, '--queue', ENV.fetch('QUEUE'), '--concurrency', '2'])
  Sidekiq::CLI.instance.run(boot_app: false)
else
  loop do
    job = (Time.now.to_f * 1000).to_i
    Job.perform_async(job)
    report('sent', job)
    sleep 1 / Float(ENV.fetch('JOB_RATE'))
  rescue StandardError => e
    report('error', e.inspect)
    sleep 0.1
  end
end
