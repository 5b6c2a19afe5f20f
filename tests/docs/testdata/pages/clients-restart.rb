# A job for clients.sh that holds a permit of "restart" with the page's permit.rb, until the file "finish" exists.
require "./permit"

# Its lease outlasts a slow restart. It renews all the time, so that some renewals meet the outage.
class EagerPermit < Permit
  def renew(...)
    super
    @renew_at = now
  end
end

EagerPermit.new("restart", capacity: 8, lease: 120, wait: 300).hold do
  sleep 0.1 until File.exist?("finish")
end
