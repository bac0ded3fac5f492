# Loaded into the user's programs through RUBYOPT. It does nothing until SIGURG; see asking.py.
# It writes JSON by hand, because loading that gem could clash with the version that Bundler has chosen.
module PolyarchStacks
  POLL = 0.02 # seconds; a held call must be released before its caller times out

  def self.quoted(text)
    '"' + text.to_s.gsub(/["\\\x00-\x1f]/) { |sign| format('\\u%04x', sign.ord) } + '"'
  end

  def self.frame(place)
    path = place.absolute_path.to_s
    return unless path.end_with?(".rb", ".ru") && !path.include?("/gems/") && File.readable?(path)

    "[#{quoted(path)},#{place.lineno},#{quoted(place.base_label)},#{Zlib.crc32(File.binread(path))}]"
  end

  def self.stack(thread)
    frames = (thread.backtrace_locations || []).map { |place| frame(place) }
    "{\"frames\":[#{frames.compact.uniq.join(',')}]}"
  end

  def self.answer
    require "zlib"
    own = File.join(ENV.fetch("POLYARCH_STACKS"), Process.pid.to_s)
    File.write("#{own}.ready", "")
    loop do
      sleep POLL until File.exist?("#{own}.asked")
      stacks = (Thread.list - [Thread.current]).map { |thread| stack(thread) }
      File.write("#{own}.json", "[#{stacks.join(',')}]\n")
      File.rename("#{own}.asked", "#{own}.ready")
    end
  rescue StandardError, LoadError
    nil # the program's log is not ours
  end

  begin
    @thread = nil
    Signal.trap("URG") { @thread = Thread.new { answer } unless @thread && @thread.alive? }
  rescue ArgumentError
    nil # this Ruby keeps the signal for itself
  end
end
