# Prints the schema.rb that Rails writes for DATABASE_URL.
require "logger"
require "active_record"

ActiveRecord::Base.establish_connection(ENV.fetch("DATABASE_URL"))
ActiveRecord::SchemaDumper.dump
